// This file runs the form of the first start. The peer restarts in its new cluster, so the page
// must wait for it.
'use strict'
{
	const form = document.getElementById('start')
	const button = form.querySelector('button'), status = form.querySelector('[role=status]'), problem = form.querySelector('.problem')
	const labels = { create: 'Start the cluster', join: 'Join the cluster', volunteer: 'Help this archive', restore: 'Replace my old computer' }
	const pause = (ms) => new Promise((done) => setTimeout(done, ms))

	const showChoice = () => {
		for (const part of form.querySelectorAll('[data-for]')) part.hidden = part.disabled = !part.dataset.for.split(' ').includes(form.elements.do.value)
		button.textContent = labels[form.elements.do.value]
	}
	form.addEventListener('change', showChoice)
	showChoice()
	form.addEventListener('invalid', ({ target }) => target.closest('details')?.setAttribute('open', ''), true) // a browser cannot point at a hidden field

	// send returns the text of an error, or nothing once the peer runs in its new cluster.
	const send = async () => {
		const response = await fetch(form.action, { method: 'POST', body: await fieldsOf(form) })
		if (response.status === 401) return 'You are logged out. To log in again, type: pinfold web'
		const text = await response.text()
		if (!response.ok) return text
		status.textContent = 'Starting…'
		for (let tries = 0; tries < 240; tries++) {
			await pause(500)
			if ((await fetch(text).catch(() => ({}))).status === 204) return
		}
		return 'pinfold has not started again. To see why, type: pinfold web'
	}

	form.addEventListener('submit', async (event) => {
		event.preventDefault()
		if (button.hasAttribute('aria-busy')) return
		button.setAttribute('aria-busy', 'true')
		problem.hidden = true
		if (['join', 'restore'].includes(form.elements.do.value)) status.textContent = 'Looking for a member. This takes up to 90 seconds.'
		const error = await send().catch(() => 'pinfold does not answer. To start it again, type: pinfold web')
		if (!error) return location.replace(prefix + '/web/welcome')
		button.removeAttribute('aria-busy')
		status.textContent = ''
		problem.querySelector('span').textContent = error
		problem.hidden = false
		problem.scrollIntoView({ block: 'nearest' })
	})
}
