// This file moves between the files of a folder with the arrow keys and by swiping, and uploads
// files into the open folder. It uses the functions of app.js, choose.js and upload.js.
'use strict'

// step shows the previous or the next file. The browser's history keeps only the latest one, so
// that its Back button closes the viewer.
function step(direction) {
	const link = document.getElementById('viewer-' + direction)
	if (link) load(link.href, { replaceURL: true })
}

document.addEventListener('click', (event) => {
	const link = event.target.closest('.viewer .step')
	if (!link || event.ctrlKey || event.metaKey || event.shiftKey) return
	event.preventDefault()
	step(link.id.slice('viewer-'.length))
})

document.addEventListener('keydown', (event) => {
	const direction = { ArrowLeft: 'previous', ArrowRight: 'next' }[event.key]
	if (!direction || event.altKey || event.ctrlKey || event.metaKey || event.shiftKey || event.target.matches('audio, video')) return
	if (!(event.repeat && loading)) step(direction) // a key that is held down must not cancel the request again and again
})

let touched // where a single finger has touched the viewer
document.addEventListener('touchstart', (event) => {
	const isSwipe = event.touches.length === 1 && event.target.closest('.stage') && !event.target.matches('audio') && visualViewport.scale <= 1.01
	touched = isSwipe ? event.touches[0] : undefined
	if (event.target.matches('video') && event.target.getBoundingClientRect().bottom - touched?.clientY < 64) touched = undefined // its controls
}, { passive: true })
document.addEventListener('touchend', (event) => {
	if (!touched) return
	const right = event.changedTouches[0].clientX - touched.clientX, down = event.changedTouches[0].clientY - touched.clientY
	touched = undefined
	if (Math.abs(right) > Math.max(48, 2 * Math.abs(down))) step(right > 0 ? 'previous' : 'next')
})

// explainPicture replaces a picture, audio or video that the browser cannot show by a text.
function explainPicture() {
	const text = document.querySelector('.not-shown'), shown = text?.previousElementSibling
	if (!shown) return
	const media = shown.querySelector('img') ?? shown
	const hasFailed = media.matches('img') ? media.complete && !media.naturalWidth : media.error?.code === MediaError.MEDIA_ERR_SRC_NOT_SUPPORTED
	shown.hidden = hasFailed
	text.hidden = !hasFailed
}
document.addEventListener('error', explainPicture, true)
document.addEventListener('load', explainPicture, true)
explainPicture()

// When the viewer closes, the focus goes to the file that it has shown last.
let viewed = document.getElementById('viewer')?.dataset.entry
document.addEventListener('replaced', () => {
	const viewer = document.getElementById('viewer')
	if (!viewer && viewed) document.getElementById(viewed)?.focus()
	if (viewer && !viewer.contains(document.activeElement)) document.getElementById('viewer-close').focus()
	viewed = viewer?.dataset.entry
	explainPicture()
})

let additions = Promise.resolve() // ends with the last upload into a folder
let pendingAdditions = 0

// addHere uploads entries into the open folder, after the earlier uploads; see choose.js.
function addHere(entries) {
	const { item, path } = document.getElementById('folder').dataset
	pendingAdditions++
	additions = additions.then(() => sendToFolder(item, path, entries)).finally(() => pendingAdditions--)
}

async function sendToFolder(item, path, entries) {
	const chosen = await choose(entries, uploadOptions()), { files, note } = chosen
	if (!files.length) return tell('Not added. ' + (note || 'This folder is empty.'), 'failed')
	const body = formOf(chosen), request = new XMLHttpRequest()
	const progress = (text, part) => tell(text, 'running', part, () => request.abort())
	request.upload.onprogress = ({ loaded, total }) => loaded < total ? progress(`Uploading ${size(loaded)} of ${size(total)}`, loaded / total) : progress('Making the new version')
	request.responseType = 'json'
	const [cid, owner] = item.split('~') // several items can have the same CID
	request.open('POST', prefix + '/folders/' + cid + '?path=' + path + (owner ? '&owner=' + owner : ''))
	progress('Uploading', 0)
	await new Promise((done) => { request.onloadend = done; request.send(body) })
	const made = request.response ?? {}
	if (request.status === 0) return tell('The upload has ended early. Add the files again if they do not appear.', 'failed')
	if (request.status !== 200) {
		const why = [made.message, made.hint].filter(Boolean).map((text) => text[0].toUpperCase() + text.slice(1) + '.')
		return tell('Not added. ' + (why.join(' ') || 'pinfold did not accept it.'), 'failed')
	}
	if (document.querySelector('.folder')) await load(prefix + '/web/items/' + made.cid + (made.owner ? '~' + made.owner : '') + '?file=' + path)
	const renamed = made.renamed ? ` Some names were taken, so look for ${made.renamed.slice(0, 5).join(', ')}${made.renamed.length > 5 ? ' and others' : ''}.` : ''
	const result = made.cid === made.before ? 'The folder already has these files.' : `Added ${files.length === 1 ? files[0].path : files.length + ' files'}.` + renamed
	tell(`${result} ${note}`.trim(), 'done')
}

// tell shows the state of an upload: running, done or failed. part is missing if it is not known.
function tell(text, state, part, cancel) {
	const line = document.getElementById('adding')
	if (!line) return
	const progress = line.querySelector('progress'), button = line.querySelector('button')
	line.hidden = false
	line.className = 'adding ' + state
	line.querySelector('span').textContent = text
	progress.hidden = state !== 'running'
	if (part === undefined) progress.removeAttribute('value')
	else progress.value = part
	button.textContent = cancel ? 'Cancel' : 'Dismiss'
	button.onclick = cancel ?? (() => { line.hidden = true })
}

// These listeners run before those of upload.js, which would make new items.
document.addEventListener('change', (event) => {
	if (event.target.id === 'add-here' && event.target.files.length) addHere(chosenEntries(event.target.files))
}, true)
addEventListener('drop', (event) => {
	if (!hasFiles(event) || !document.querySelector('.folder[data-item]')) return
	event.preventDefault()
	event.stopImmediatePropagation()
	document.documentElement.classList.remove('dropping')
	const entries = [...event.dataTransfer.items].map((item) => item.webkitGetAsEntry()).filter(Boolean)
	addHere(entries.map(droppedEntry))
}, true)
addEventListener('beforeunload', (event) => { if (pendingAdditions) event.preventDefault() })
