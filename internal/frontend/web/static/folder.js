// This file uploads files into the open folder. It uses the functions of app.js, choose.js and upload.js.
'use strict'

// addHere uploads entries into the open folder; see choose.js.
function addHere(entries) {
	const { item, path } = document.getElementById('folder').dataset
	const name = entries[0].name + (entries.length > 1 ? ` and ${entries.length - 1} more` : '')
	addUpload({ name, into: item, path }, (options) => choose(entries, options))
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
