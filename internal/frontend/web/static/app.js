// This file opens dialogs, and updates the page without reloading it. The server decides what
// a page contains. This file only replaces the old content by the new one, and keeps the
// focus, the scroll position and what the user types.
'use strict'

// All paths of a session begin with a secret prefix; see session.go. The browser remembers it
// for people who type the address of the page. Unlike a cookie, localStorage belongs to one port.
// A reverse proxy can put a path before that prefix. The address of this script contains both.
const prefix = new URL(document.currentScript.src).pathname.slice(0, -'/web/static/app.js'.length)
const prefixKey = 'prefix' + prefix.replace(/\/session\/[0-9a-f]{32}$/, '')
try {
	const known = localStorage.getItem(prefixKey)
	if (document.getElementById('offline')) localStorage.setItem(prefixKey, prefix)
	else if (document.body.classList.contains('login') && known) {
		if (known === prefix) localStorage.removeItem(prefixKey)
		else location.replace(known + location.pathname.slice(prefix.length) + location.search + location.hash)
	}
} catch {} // the user has turned localStorage off

// replace changes the page to the given HTML document. quiet says that the user has not asked for that.
// form is the one to which the document is the response, if any.
function replace(html, { quiet, form }) {
	const next = new DOMParser().parseFromString(html, 'text/html')
	const reason = next.querySelector('[data-refusal]')
	if (reason && next.body.classList[0] !== document.body.classList[0]) { // several pages have this form, and the user stays on this one
		document.querySelector('[data-refusal]')?.remove()
		return form.isConnected ? form.after(reason) : document.getElementById('main').append(reason)
	}
	document.title = next.title
	const icon = next.querySelector('link[rel=icon]')
	if (icon) document.querySelector('link[rel=icon]').href = icon.href
	document.body.className = next.body.className
	// Members keep their places, so that nobody clicks on the wrong one.
	for (const row of [...document.querySelectorAll('.people tr[id]')].reverse()) {
		const same = next.getElementById(row.id)
		same?.parentNode.prepend(same)
	}
	const isKept = (e) => e.hasAttribute('data-keep') && (quiet || !e.dataset.shown) // only an update lacks the results that are shown
	Idiomorph.morph(document.body, next.body, {
		ignoreActiveValue: !document.activeElement?.matches('[aria-busy]') && !form?.contains(document.activeElement), // what was sent can get a new label or value
		callbacks: {
			// Leave forms alone in which the user has typed something, and everything that
			// other scripts manage.
			beforeNodeMorphed: (old) => !(old.nodeType === 1 && (old.dataset.dirty || isKept(old))),
			beforeNodeRemoved: (old) => !(old.nodeType === 1 && (old.id === 'notice' || isKept(old) || quiet && old.matches('[id^=refusal-]'))),
			beforeAttributeUpdated: (name, node) => !(name === 'open' || name === 'hidden' && node.matches('.line') || name === 'class' && node === document.body ||
				name === 'checked' && node.form?.dataset.dirty),
		},
	})
	showDialog()
	document.dispatchEvent(new Event('replaced'))
}

// A dialog with data-close belongs to the address of the page, such as /web/members?invite.
// When it closes, the browser goes to the address in data-close.
function showDialog() {
	const dialog = document.querySelector('dialog[data-close]:not(:modal)')
	if (!dialog) return
	dialog.removeAttribute('open')
	dialog.showModal()
}
document.addEventListener('close', (event) => {
	if (!event.target.dataset.close || !event.target.isConnected) return
	history.pushState(null, '', event.target.dataset.close)
	load(location.href)
}, true)
showDialog()

// showRefusal brings the reason for which a form was refused into view. Only one response has
// that reason, so it gets an ID with which updates leave it on the page.
function showRefusal() {
	document.querySelectorAll('[data-refusal], [data-form$=-force]').forEach((e, i) => { e.id ||= 'refusal-' + i })
	const reason = document.querySelector('dialog[open] [data-refusal]') ?? document.querySelector('[data-refusal]')
	reason?.closest('details')?.setAttribute('open', '')
	reason?.closest('form')?.setAttribute('data-dirty', 'true')
	reason?.scrollIntoView({ block: 'nearest' })
}
if (document.querySelector('[data-refusal]')) { // the browser has sent a form itself, and its address may be no page
	if (document.referrer) history.replaceState(null, '', document.referrer)
	showRefusal()
}

const isTextField = (e) => e.matches('input:not([type=hidden], [type=checkbox], [type=radio], [type=file], [type=range])')

// rememberFields returns a function that puts back what the user has typed or selected in a form.
function rememberFields(form) {
	const isBox = (e) => e.type === 'checkbox' || e.type === 'radio'
	const current = () => form?.isConnected === false ? document.querySelector(`[data-form="${form.dataset.form}"]`) : form
	const fields = () => [...current()?.elements ?? []].filter((e) => e.name && (isTextField(e) || isBox(e) || e.matches('textarea, select')))
	const key = (e) => isBox(e) ? `${e.name}=${e.value}` : e.name
	const isTyped = (e) => isBox(e) ? e.checked !== e.defaultChecked : e.value !== e.defaultValue
	const typed = new Map(fields().filter(isTyped).map((e) => [key(e), isBox(e) ? e.checked : e.value]))
	return () => fields().forEach((e) => { if (typed.has(key(e))) e[isBox(e) ? 'checked' : 'value'] = typed.get(key(e)) })
}

let loading // the running request for a new version of this page
let outdated = false // whether something has changed since that request began

// load replaces the page by the one at the given address.
async function load(url, options = {}) {
	if (loading) loading.abort()
	const mine = loading = new AbortController()
	mine.quiet = options.quiet
	const dim = setTimeout(() => { if (!options.quiet) document.body.classList.add('loading') }, 300)
	try {
		const response = await fetch(url, { ...options, signal: mine.signal })
		const html = await response.text()
		if (mine.signal.aborted) return
		if (response.status === 401) return loggedOut()
		connected(true)
		const isOtherPage = !options.quiet && new URL(response.url).pathname !== location.pathname
		if (options.method || isOtherPage) document.getElementById('notice')?.remove()
		const dirty = options.method ? [...document.querySelectorAll('[data-dirty]')] : []
		const others = dirty.filter((f) => f !== options.form && f.dataset.dirty === 'typed').map((f) => [f, f.dataset.form, rememberFields(f)])
		dirty.forEach((f) => delete f.dataset.dirty)
		const restoreFields = rememberFields(options.form)
		if (response.ok) options.form?.querySelectorAll('[type=file]').forEach((e) => { e.value = '' })
		replace(html, options)
		for (const [form, name, restore] of others) if (form.dataset.form === name) restore(), form.dataset.dirty = 'typed'
		if (options.method && !response.ok) restoreFields(), showRefusal()
		if (response.ok && response.url !== location.href) history[options.replaceURL ? 'replaceState' : 'pushState'](null, '', response.url)
		return response
	} catch (error) {
		if (error.name !== 'AbortError') connected(false)
	} finally {
		clearTimeout(dim)
		if (loading === mine) {
			loading = undefined
			document.body.classList.remove('loading')
			if (outdated) refresh()
		}
	}
}

// refresh updates this page, now or as soon as the browser shows it. The server leaves out
// items that are newer than the list on the page, so that no row moves.
function refresh() {
	outdated = Boolean(document.hidden || loading)
	const list = document.querySelector('[data-shown]')
	if (!outdated) load(location.href, { quiet: true, replaceURL: true, headers: list ? { Shown: list.dataset.shown } : {} })
}

function loggedOut() {
	document.getElementById('logged-out').hidden = false
	changes.close()
	clearTimeout(liveTimer)
	showUnknown('Logged out')
}

function connected(yes) {
	const line = document.getElementById('offline')
	if (line) line.hidden = yes
	if (line && !yes) showUnknown('No connection to pinfold')
	document.querySelectorAll('main button, main input, main select').forEach((e) => {
		if (!yes && !e.disabled) e.dataset.offline = e.disabled = true
		if (yes && e.dataset.offline) { e.disabled = false; delete e.dataset.offline }
	})
}

// textOf is like File.text, but obeys a byte order mark. PowerShell writes UTF-16.
const textOf = (file) => new Promise((resolve, reject) => {
	const reader = new FileReader()
	reader.onload = () => resolve(reader.result)
	reader.onerror = () => reject(reader.error)
	reader.readAsText(file)
})

// fieldsOf returns the fields of a form. Unless that is multipart, a file, such as a saved key, is sent as its first 16 kB of text.
async function fieldsOf(form, submitter) {
	if (form.enctype === 'multipart/form-data') return new FormData(form, submitter)
	const fields = new URLSearchParams()
	for (const [name, value] of new FormData(form, submitter)) fields.append(name, value instanceof File ? await textOf(value.slice(0, 16 << 10)) : value)
	return fields
}

// The second click of a double click does nothing. By then, another button can be in that place.
addEventListener('click', (event) => {
	if (event.detail < 2 || !event.target.closest('button, a.button:not(.step)')) return
	event.preventDefault()
	event.stopPropagation()
}, true)

const sending = new Set() // the forms that wait for their response

// Forms that change something are sent without reloading the page.
document.addEventListener('submit', async (event) => {
	const form = event.target
	const method = event.submitter?.getAttribute('formmethod') ?? form.method
	if (event.defaultPrevented || method === 'dialog' || form.hasAttribute('data-plain') || event.submitter?.hasAttribute('data-plain')) return
	event.preventDefault()
	const data = await fieldsOf(form, event.submitter)
	if (sending.has(form)) return
	if (form.method === 'get') {
		delete form.dataset.dirty
		return load(form.action.split('?')[0] + '?' + data)
	}
	const button = event.submitter
	button?.setAttribute('aria-busy', 'true')
	sending.add(form)
	const name = form.dataset.form
	const response = await load(form.action, { method: 'POST', body: data, form })
	sending.delete(form)
	button?.removeAttribute('aria-busy')
	if (response?.ok) form.closest(form.dataset.form === name ? 'dialog' : 'dialog:not([data-close])')?.close() // the response can put its own form there
	else if (document.getElementById('refusal-question') && form.closest('dialog:not([data-close])')) form.closest('dialog').close() // closing the others leaves the page
	else if (response) form.dataset.dirty = true // keeps the error and the fields on the page when something else changes
})

// A search form shows its results while the user types.
document.addEventListener('input', (event) => {
	if (event.target.hasAttribute('data-all')) {
		event.target.closest('table').querySelectorAll('tbody [type=checkbox]').forEach((box) => { if (box.checked !== event.target.checked) box.click() })
	}
	const form = event.target.form
	if (!form) return
	const lent = Number(event.target.value.replace(',', '.'))
	if (event.target.closest('.lend') && lent >= 0) { // the slider, the field and the bar show the same number
		form.querySelectorAll('.lend input').forEach((input) => { if (input !== event.target) input.value = lent })
		form.querySelector('.lent').setAttribute('width', 100 * Math.min(1, lent / form.querySelector('[type=range]').max))
	}
	if (form.hasAttribute('data-live')) load(form.action.split('?')[0] + '?' + new URLSearchParams(new FormData(form)), { replaceURL: true })
	else form.dataset.dirty = 'typed'
})

// <button data-open="ID"> opens the dialog with that ID. <a data-inline> changes the page
// without scrolling. A click elsewhere closes a menu.
document.addEventListener('click', (event) => {
	const link = event.target.closest('a[data-inline]')
	if (link && !event.ctrlKey && !event.metaKey && !event.shiftKey) {
		event.preventDefault()
		load(link.href)
	}
	document.querySelectorAll('details.menu[open]').forEach((menu) => { menu.open = menu.contains(event.target) && !link })
	const opener = event.target.closest('[data-open]')
	if (opener) document.getElementById(opener.dataset.open).showModal()
	event.target.closest('[data-cancel]')?.closest('dialog').close() // unlike a submit button, the Enter key never chooses it
	if (event.target.closest('[data-print]')) print()
	const copy = event.target.closest('[data-copy]')
	if (copy) navigator.clipboard.writeText(document.getElementById(copy.dataset.copy).textContent.trim()).then(() => { copy.querySelector('span').textContent = 'Copied' })
})

document.addEventListener('keydown', (event) => {
	const menu = event.key === 'Escape' && event.target.closest('details.menu[open]')
	if (menu) menu.open = false, menu.firstElementChild.focus()

	// The browser would press the first button, which is mostly Cancel. A button that deletes or leaves is never primary.
	if (event.key === 'Enter' && !event.isComposing && isTextField(event.target) && event.target.closest('dialog form')) {
		event.preventDefault()
		event.target.form.querySelector('button.primary')?.click()
	}
})

// A link can lead to a section in a closed group. Not all browsers open the group by themselves.
function showTarget() {
	const target = document.querySelector('details:not([open]) :target')
	target?.closest('details').setAttribute('open', '')
	target?.scrollIntoView()
}
addEventListener('hashchange', showTarget)
addEventListener('load', showTarget)

addEventListener('popstate', () => load(location.href))

// The server reports every change, and sends a sign of life every few seconds. Hidden pages do
// not listen, because a browser opens at most 6 connections to one server. They only ask for
// the state that their tab shows.
const maxSilence = 10000 // milliseconds without a sign of life after which the connection counts as lost
let changes = { close() {} }
let liveTimer // for the next step if the server sends nothing
function liveAfter(milliseconds, step) {
	clearTimeout(liveTimer)
	liveTimer = setTimeout(step, milliseconds)
}

function listen() {
	changes.close()
	clearTimeout(liveTimer)
	if (document.getElementById('logged-out')?.hidden === false) return
	if (document.hidden) return liveAfter(5000, updateTab)
	const giveUp = () => {
		connected(false)
		if (loading?.quiet) loading.abort()
		if (changes.readyState === EventSource.CLOSED) refresh() // finds out whether the user is logged out
		listen()
	}
	liveAfter(maxSilence, giveUp)
	changes = new EventSource(prefix + '/web/live')
	changes.addEventListener('change', () => { liveAfter(maxSilence, giveUp); refresh() })
	changes.addEventListener('alive', () => {
		liveAfter(maxSilence, giveUp)
		if (document.getElementById('offline')?.hidden === false) refresh()
	})
	changes.onerror = () => liveAfter(1500, giveUp)
}

async function updateTab() {
	try {
		const response = await fetch(prefix + '/web/state', { signal: AbortSignal.timeout(maxSilence) })
		if (response.status === 401) return loggedOut()
		const { title, state } = await response.json()
		if (document.hidden) showInTab(title, state)
	} catch {
		if (document.hidden) connected(false)
	}
	if (document.hidden) listen()
}

function showInTab(title, state) {
	document.title = document.title.replace(/^.*?(?= · )/, () => title)
	const icon = document.querySelector('link[rel=icon]')
	icon.href = icon.href.replace(/\w+\.svg/, state + '.svg')
}

// showUnknown replaces the answer, which may no longer be true. The next update restores it.
function showUnknown(title) {
	showInTab(title, 'unknown')
	const status = document.querySelector('.top .status')
	for (const e of [document.body, status]) {
		e?.classList.remove('safe', 'busy', 'short', 'lost')
		e?.classList.add('unknown')
	}
	if (status) status.title = status.querySelector('span').textContent = title
	const answer = document.querySelector('body.overview .answer')
	if (answer) {
		answer.querySelector('h1').textContent = title
		answer.querySelector('h1 + p').textContent = 'This page cannot tell whether your items are safe.'
	}
	for (const e of [status, answer]) e?.querySelector('.icon').replaceWith(document.querySelector('#offline .icon').cloneNode(true))
}

if (document.getElementById('offline')) {
	listen()
	document.addEventListener('visibilitychange', listen)
}
