// This file uploads files into the open folder. It uses the functions of app.js, choose.js and upload.js.
'use strict'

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
	const body = formOf(chosen, true), request = new XMLHttpRequest()
	const progress = (text, part) => tell(text, 'running', part, () => request.abort())
	request.upload.onprogress = ({ loaded, total }) => loaded < total ? progress(`Uploading ${size(loaded)} of ${size(total)}`, loaded / total) : progress('Making the new version')
	request.responseType = 'json'
	request.open('POST', folderAddress(item, path))
	progress('Uploading', 0)
	await new Promise((done) => { request.onloadend = done; request.send(body) })
	const made = request.response ?? {}
	if (request.status === 0) return tell('The upload has ended early. Add the files again if they do not appear.', 'failed')
	if (request.status !== 200) {
		const why = [made.message, made.hint].filter(Boolean).map((text) => text[0].toUpperCase() + text.slice(1) + '.')
		return tell('Not added. ' + (why.join(' ') || 'pinfold did not accept it.'), 'failed')
	}
	if (document.querySelector('.folder')) await load(prefix + '/web/items/' + made.cid + (made.owner ? '~' + made.owner : '') + '?file=' + path)
	tell(addedToFolder(made, chosen), 'done')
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
