// This file moves between the files of a folder with the arrow keys and by swiping. The page
// provides load, loading and the event "replaced", as app.js of the web page does.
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
	if (event.target.closest('dialog:not(.viewer)')) return // a dialog above the viewer is about the open file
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
