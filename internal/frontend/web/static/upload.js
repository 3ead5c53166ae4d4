// This file uploads files to the archive. The browser sends them straight to the REST API,
// one item after the other. Every page loads this file, because people can drop files on
// any page.
'use strict'

const uploads = [] // uploads whose rows are in the list
let current // the running upload

// addItem uploads an entry as an item; see choose.js.
const addItem = (entry) => addUpload({ name: entry.name }, (options) => choose([entry], options))

// addUpload adds an upload to the list, and starts it. target has the name of the item. It has isAlbum
// for a new album, and the reference into for an existing folder, with the escaped path in it.
// read returns what choose does.
async function addUpload(target, read) {
	const row = document.getElementById('upload').content.firstElementChild.cloneNode(true)
	const upload = { path: '', ...target, row, read, options: uploadOptions() }
	row.querySelector('.cancel').onclick = () => {
		if (upload === current) return upload.request.abort()
		uploads.splice(uploads.indexOf(upload), 1)
		row.remove()
	}
	row.querySelector('.again').onclick = async () => {
		const options = { ...document.getElementById('upload-options') ? uploadOptions() : upload.options, ...uploadPrivacy() } // other pages lack the boxes
		if (JSON.stringify(options) !== JSON.stringify(upload.options)) await readUpload(upload, options)
		enqueue(upload)
	}
	row.querySelector('.plain').onclick = () => { upload.isPlain = true; enqueue(upload) }
	for (const choice of ['version', 'both']) {
		row.querySelector('.' + choice).onclick = async () => {
			upload.choice = choice
			if (choice === 'both') upload.from = `${uploadFolder} ${Math.random()}` // from the same place, the same data would be the same item
			if (choice === 'version') await checkHidden(upload)
			enqueue(upload)
		}
	}
	uploads.push(upload)
	document.getElementById('uploads').append(row)
	await readUpload(upload, upload.options)
	enqueue(upload)
}

// readUpload chooses the files of an upload by some options.
async function readUpload(upload, options) {
	upload.options = options
	upload.row.querySelector('bdi').textContent = upload.name + (options.isPrivate ? ` (private${options.readers && ', with readers'})` : '')
	show(upload, 'Reading it')
	Object.assign(upload, await upload.read(options))
	upload.bytes = upload.files.reduce((sum, f) => sum + f.file.size, 0)
	upload.stored = await storedSize(upload.files)
}

function enqueue(upload) {
	upload.waits = true
	upload.isCancelled = false
	show(upload, 'Waits for the other uploads')
	uploadNext()
}

// checkHidden asks before a new version gets hidden files, unless the last one has some of them.
async function checkHidden(upload) {
	const isStored = (path) => fetch(`${prefix}/data/${upload.other.cid}/${path.split('/').slice(1).map(encodeURIComponent).join('/')}?format=stat`).then((r) => r.ok, () => false)
	if (!upload.hidden.length || upload.options.isPrivate || (await Promise.all(upload.hidden.slice(0, 10).map(isStored))).includes(true)) return
	Object.assign(upload, await upload.read({ ...upload.options, hidden: askAboutHidden(upload, 'its last version was added without them') }))
}

// uploadNext starts the next upload, unless one is running.
function uploadNext() {
	const next = uploads.find((u) => u.waits)
	if (current || !next) return
	next.waits = false
	if (next.options.readers && !next.options.isPrivate) return fail(next, 'You have ticked readers, but all members could read it. Tick “Private” on the page Add, or untick them.')
	if (next.options.isPrivate && next.into) return fail(next, 'Private files cannot go into an item that exists. Add them as a new one, or untick “Private” on the page Add.')
	if (next.options.isPrivate && !nameInPrivate(next)) return fail(next, 'A private file needs a name that all members may see.')
	const room = Number(document.querySelector('[data-room]')?.dataset.room ?? Infinity)
	if (!next.files.length) return fail(next, next.note || 'This folder is empty.')
	const shared = Number(document.querySelector('[data-room]')?.dataset.shared ?? 0) // larger data goes to the members in parts
	const fitsInParts = !next.into && next.stored <= shared && next.stored >= 4 << 20
	if (next.stored > room && !fitsInParts) {
		const left = size(room) === size(next.stored) ? 'slightly less' : size(room)
		return fail(next, `It is ${size(next.stored)}, and this computer has ${left} left for the cluster.`, true)
	}
	current = next
	if (next.choice || next.into) send(next)
	else checkName(next)
}

// nameInPrivate asks for the name of a private item that is one file, whose own name can be the secret.
function nameInPrivate(upload) {
	if (upload.isNamed || upload.files[0]?.path !== upload.name) return true
	const name = prompt(`All members will see the name of this private item. What shall “${upload.name}” be called?`)?.trim()
	if (name) Object.assign(upload, { name, isNamed: true })
	return upload.isNamed
}

// A browser does not tell the path of a file. So two uploads with the same name can be
// unrelated, and only the user can make one a version of the other.
const uploadFolder = 'web page'

// checkName sends an upload, unless an item has its name. In that case,
// it asks the user, and the other uploads go on.
function checkName(upload) {
	const request = upload.request = new XMLHttpRequest()
	request.onload = async () => {
		if (request.status !== 200) return explain(upload, request.responseText)
		upload.other = JSON.parse(request.responseText)[0]
		if (!upload.other) return send(upload)
		show(upload, 'There is already an item with this name. ' + await lossOfVersion(upload))
		upload.row.querySelectorAll(upload.isAlbum ? '.both' : '.version, .both').forEach((e) => { e.hidden = false }) // a version would lack the older files
		current = undefined
		uploadNext()
	}
	request.onerror = () => fail(upload, 'The connection to pinfold was lost.')
	request.onabort = () => cancel(upload)
	request.open('POST', prefix + '/name-conflicts')
	request.setRequestHeader('Content-Type', 'application/json')
	request.send(JSON.stringify([{ name: upload.name, from: '' }])) // no item comes from this folder, so all of them count
}

// lossOfVersion says what the newest version of the other item would lack if it were the upload.
async function lossOfVersion({ other, files, name, isAlbum }) {
	if (isAlbum) return ''
	if (other.owner?.startsWith('follow:')) return 'It follows a folder. A new version would have only this upload, and lack all other files of that folder. It would stay the newest version until the folder changes.'
	const stat = await fetch(`${prefix}/data/${other.cid}?format=stat`, { signal: AbortSignal.timeout(3000) }).then((r) => r.json()).catch(() => ({}))
	if (stat.cid && !stat.dir) return ''
	const loss = files[0].path === name ? 'be only this file, and lack all files' : 'have only this upload, and lack all other files'
	return `It ${stat.dir ? 'is' : 'may be'} a folder. A new version would ${loss} of that folder.`
}

function send(upload) {
	const { dates, split, raid, isPrivate, readers } = upload.options, body = formOf(upload, dates)
	const request = upload.request = new XMLHttpRequest()
	const began = Date.now()
	request.upload.onprogress = (event) => {
		const part = Math.min(1, event.loaded / event.total)
		const minutes = Math.ceil((Date.now() - began) / 60000 * (1 - part) / part)
		const left = minutes === 1 ? 'about a minute left' : minutes < 90 ? minutes + ' minutes left' : Math.round(minutes / 60) + ' hours left'
		show(upload, part < 1 ? `Uploading ${size(upload.bytes * part)} of ${size(upload.bytes)}, ${left}` : 'Saving it', part)
	}
	request.onload = () => request.status === 200 ? finish(upload) : explain(upload, request.responseText)
	request.onerror = () => fail(upload, 'The connection to pinfold was lost.')
	request.onabort = () => {
		cancel(upload)
		fetch(prefix + '/web/add/cancel', { method: 'POST', body: new URLSearchParams({ name: upload.name, took: Date.now() - began + 'ms' }), redirect: 'manual' })
	}
	const query = new URLSearchParams({ 'stream-channels': false, from: upload.from ?? uploadFolder, size: upload.stored })
	if (dates) for (const name of ['preserve-mtime', 'raw-content']) query.set(name, true)
	if (split) query.set('split', true)
	if (raid) query.set('raid', raid)
	if (isPrivate || upload.isPlain) query.set('private', Boolean(isPrivate))
	if (isPrivate) query.set('readers', readers)
	if (isPrivate || upload.choice === 'version') query.set('name', upload.name)
	if (upload.choice === 'version') {
		query.set('version-of', upload.other.cid)
	} else {
		query.set('no-version', true)
	}
	request.open('POST', upload.into ? folderAddress(upload.into, upload.path) + (upload.isPlain ? '&private=false' : '') : prefix + '/add?' + query)
	request.send(body)
	show(upload, 'Uploading', 0)
	showWaits(upload, request)
}

// showWaits says for what an upload waits if this computer is full, or a holder is offline. The response comes only at the end,
// so it asks for the health.
function showWaits(upload, request) {
	const timer = setInterval(async () => {
		const health = await fetch(prefix + '/health').then((response) => response.json()).catch(() => ({}))
		const wait = health.entries?.find((finding) => ['add-waits', 'part-waits'].includes(finding.code))
		if (!wait || request.readyState === XMLHttpRequest.DONE || request.readyState === XMLHttpRequest.UNSENT) return
		show(upload, 'Paused: ' + wait.detail, upload.row.querySelector('progress').value)
	}, 3000)
	request.addEventListener('loadend', () => clearInterval(timer))
}

function finish(upload) {
	current = undefined
	upload.isAdded = true
	const dismiss = upload.row.querySelector('.cancel')
	const made = JSON.parse(upload.request.responseText)
	const warning = !upload.into && made.find((added) => added.warning)?.warning
	if (upload.into) show(upload, addedToFolder(made, upload))
	else if (warning) show(upload, `Added, but ${warning}. ${upload.note}`.trim())
	else show(upload, 'Added, but not all of it. ' + upload.note)
	upload.row.classList.add('done')
	dismiss.textContent = 'Dismiss'
	if (!upload.note && !upload.into && !warning) dismiss.onclick()
	if (upload.into && !made.waits_for) followVersion(upload.into, made)
	uploadNext()
	refresh() // the list of added items now contains it
}

// followVersion makes the other uploads into a folder, and the page that shows it, go on with its new version.
function followVersion(old, made) {
	const next = made.cid + (made.owner ? '~' + made.owner : '')
	for (const u of uploads) if (u.into === old) u.into = next
	if (document.querySelector('.folder') && location.pathname.includes(old.split('~')[0])) load(prefix + '/web/items/' + next + location.search)
}

// folderAddress returns where the REST API takes files for a folder. path is already escaped.
function folderAddress(item, path) {
	const [cid, ...owner] = item.split('~') // several items can have the same CID
	return prefix + '/folders/' + cid + '?path=' + path + (owner.length ? '&owner=' + encodeURIComponent(owner.join('~')) : '')
}

// addedToFolder describes the response from folderAddress to an upload with the result of choose.
function addedToFolder(made, { files, note }) {
	const renamed = made.renamed ? ` Some names were taken, so look for ${made.renamed.slice(0, 5).join(', ')}${made.renamed.length > 5 ? ' and others' : ''}.` : ''
	if (made.left_out) note = `Left out what was withdrawn: ${made.left_out.slice(0, 5).join(', ')}${made.left_out.length > 5 ? ' and others' : ''}. ${note}`
	const what = files.length === 1 ? files[0].path : files.length + ' files'
	const done = made.waits_for ? `Sent ${what} to the inbox of this folder, for ${made.waits_for} to accept.` : `Added ${what}.` + renamed
	const result = made.cid === made.before ? (made.left_out ? '' : 'The folder already has these files.') : done
	return `${result} ${note}`.trim()
}

// explain shows the error in a response of the REST API.
function explain(upload, response) {
	let problem = {}
	try { problem = JSON.parse(response) } catch {}
	if (problem.cause === 'one-key') return fail(upload, 'Only this computer could open it. Print your sheet, or tick a second reader. Both are beside the box “Private”.')
	if (problem.cause === 'may-be-private') return askAboutPrivate(upload, problem.message)
	const isForTerminal = problem.actions || /(^|\W)--\w/.test(problem.hint)
	const message = problem.message?.replace(/^query parameter \S+ ".*?": /, '') // the user has filled in a field
	const why = [message, !isForTerminal && problem.hint].filter(Boolean).map((text) => text[0].toUpperCase() + text.slice(1) + '.')
	fail(upload, why.join(' ') || 'pinfold did not accept it.', problem.type === 'refused' && problem.cause !== 'private')
}

// askAboutPrivate shows why an upload may be meant to stay private.
function askAboutPrivate(upload, message) {
	const advice = upload.options.isPrivate ? 'Add it without these files.' : 'To keep it for you alone, tick “Private” on the page Add, and add it again.'
	const why = message.replace(/^add: /, '')
	fail(upload, `${why[0].toUpperCase() + why.slice(1)}. ${advice}`)
	upload.row.querySelector('.again').hidden = true
	upload.row.querySelector('.plain').hidden = upload.options.isPrivate
}

function cancel(upload) {
	fail(upload, 'You have cancelled it.')
	upload.isCancelled = true
}

function fail(upload, why, isFull = false) {
	show(upload, 'Not added. ' + why)
	upload.row.classList.add('failed')
	upload.row.querySelector('.again').hidden = false
	upload.row.querySelector('.cancel').textContent = 'Dismiss'
	upload.row.querySelectorAll('.lend').forEach((e) => { e.hidden = !isFull }) // the button is missing if this disk is full
	if (upload === current) current = undefined
	setTimeout(uploadNext)
}

function show(upload, text, part) {
	const progress = upload.row.querySelector('progress')
	upload.row.classList.remove('failed')
	upload.row.querySelectorAll('.again, .lend, .version, .both, .plain').forEach((e) => { e.hidden = true })
	upload.row.querySelector('small').textContent = text
	upload.row.querySelector('.cancel').textContent = 'Cancel'
	progress.hidden = part === undefined
	progress.value = part ?? 0
}

// size returns a number of bytes for people.
function size(bytes) {
	const unit = Math.min(4, Math.floor(Math.log10(Math.max(1, bytes)) / 3))
	return Number((bytes / 1000 ** unit).toPrecision(3)) + '\u00a0' + ['B', 'kB', 'MB', 'GB', 'TB'][unit]
}

// A file in a form stays there until the form is sent. Only the other fields start uploads.
const isFileOfForm = (element) => element.type === 'file' && element.form !== null

document.addEventListener('change', (event) => {
	if (event.target.matches('#choose-files, #choose-folder')) addEntries(chosenEntries(event.target.files))
	if (event.target.type === 'file' && !isFileOfForm(event.target)) event.target.value = '' // so that the same file can be chosen again
})

// hasFiles reports whether the user drags files that are to be uploaded.
const hasFiles = (event) => event.dataTransfer.types.includes('Files') && !isFileOfForm(event.target)
addEventListener('dragover', (event) => {
	if (!hasFiles(event)) return document.documentElement.classList.remove('dropping')
	event.preventDefault()
	if (document.getElementById('add')) document.documentElement.classList.add('dropping') // only writers have the button Add
	else event.dataTransfer.dropEffect = 'none'
})
addEventListener('dragleave', (event) => { if (!event.relatedTarget) document.documentElement.classList.remove('dropping') })
addEventListener('drop', async (event) => {
	if (!hasFiles(event)) return
	event.preventDefault()
	document.documentElement.classList.remove('dropping')
	const entries = [...event.dataTransfer.items].map((item) => item.webkitGetAsEntry()).filter(Boolean)
	if (!document.querySelector('.drop')) await load(prefix + '/web/add')
	addEntries(entries.map(droppedEntry))
})

// hasOpenUploads reports whether the user has chosen files that are not added, cancelled or dismissed.
const hasOpenUploads = () => uploads.some((u) => !u.isAdded && !u.isCancelled) || document.getElementById('album')?.open

// Opening another page would lose those files, so links only replace the content of this page.
// The browser asks before it follows a link to something else.
document.addEventListener('click', async (event) => {
	const link = event.target.closest(`a[href^="/"]:not([href^="${prefix}/web/download"], [href*="/report"], [href*="/clusters/open"], [target])`)
	if (!hasOpenUploads() || !link || event.defaultPrevented || event.ctrlKey || event.metaKey || event.shiftKey) return
	event.preventDefault()
	await load(link.href)
	scrollTo(0, 0)
})
addEventListener('beforeunload', (event) => { if (hasOpenUploads()) event.preventDefault() })
document.addEventListener('replaced', () => { if (!document.body.classList.contains('add')) document.querySelectorAll('#upload-options, #upload-privacy').forEach((e) => e.remove()) })

const readerBoxes = () => [...document.querySelectorAll('#upload-privacy [name=reader]')]

function showPrivacy() {
	const { isPrivate, readers } = uploadPrivacy()
	document.querySelectorAll('#upload-private').forEach((box) => { box.checked = isPrivate })
	for (const box of readerBoxes()) box.checked = readers.split(',').includes(box.value)
}

document.addEventListener('change', (event) => {
	if (!event.target.closest('#upload-privacy')) return
	sessionStorage.uploadsPrivate = document.getElementById('upload-private').checked
	sessionStorage.uploadReaders = readerBoxes().filter((box) => box.checked).map((box) => box.value).join(',')
})
document.addEventListener('replaced', showPrivacy)
showPrivacy()
