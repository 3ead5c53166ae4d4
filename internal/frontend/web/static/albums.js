// This file asks where several loose files belong: in a new album, in an existing one, or in an item
// each. An album is an item that is a folder. This file uses the functions of choose.js and upload.js.
'use strict'

let looseFiles = [] // the entries that wait for the user's answer
let albums = [] // the existing ones, each with a name and a ref

// addEntries uploads what the user has chosen or dropped. Each folder is an item.
function addEntries(entries) {
	const files = entries.filter((e) => e.file), dialog = document.getElementById('album')
	if (files.length < 2 && !dialog.open) return entries.forEach(addItem)
	entries.filter((e) => !e.file).forEach(addItem)
	if (!dialog.open) openAlbumDialog(dialog)
	looseFiles.push(...files)
	document.getElementById('album-title').textContent = `Add ${looseFiles.length} files`
}

async function openAlbumDialog(dialog) {
	const list = document.getElementById('album-list')
	looseFiles = []
	albums = []
	list.replaceChildren()
	dialog.querySelector('form').reset()
	checkAlbumForm()
	dialog.showModal()
	albums = await fetch(prefix + '/web/albums').then((response) => response.json()).catch(() => [])
	list.replaceChildren(...albums.map((album) => new Option(album.name, album.ref)))
	checkAlbumForm()
}

// checkAlbumForm shows the field for the name if the user wants a new album, and checks that name.
function checkAlbumForm() {
	const field = document.getElementById('album-name'), isNew = document.getElementById('album-choice').value === 'new'
	document.getElementById('album-list').hidden = !albums.length
	field.closest('label').hidden = !isNew
	field.disabled = !isNew
	field.setCustomValidity(albumNameProblem(field.value.trim()))
}

function albumNameProblem(name) {
	if (!name) return 'Type a name for the album.'
	if (name.includes('/')) return 'A name cannot contain a slash (/).'
	if (name === '.' || name === '..') return `An album cannot have the name “${name}”.`
	if (albums.some((album) => album.name === name)) return 'An album has this name already. Choose it in the list above, or type another name.'
	return ''
}

// addNewAlbum uploads files as a folder that exists only in the archive.
function addNewAlbum(name, entries) {
	const read = async (options) => {
		const chosen = await choose(entries, options)
		return { ...chosen, files: chosen.files.map(({ path, file }) => ({ path: name + '/' + path, file })) }
	}
	addUpload({ name, isAlbum: true }, read)
}

document.addEventListener('input', (event) => { if (event.target.closest('#album')) checkAlbumForm() })
document.addEventListener('submit', (event) => {
	if (!event.target.closest('#album')) return
	const entries = looseFiles, choice = document.getElementById('album-choice').value
	const existing = albums.find((album) => album.ref === choice)
	if (existing) addUpload({ name: existing.name, into: existing.ref }, (options) => choose(entries, options))
	else if (choice === 'new') addNewAlbum(document.getElementById('album-name').value.trim(), entries)
	else entries.forEach(addItem)
})
