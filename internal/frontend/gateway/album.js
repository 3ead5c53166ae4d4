// This file provides what viewer.js needs. In an album, each file has a page of its own.
'use strict'

let loading = false
function load(url) {
	loading = true
	location.replace(url)
}

document.addEventListener('keydown', (event) => {
	if (event.key === 'Escape') document.getElementById('viewer-close')?.click()
})

