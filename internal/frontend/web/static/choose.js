// This file decides which files of a folder are uploaded, and estimates their size. It has the
// rules and the words of the Go package internal/storage/folder.
'use strict'

const ignoreFile = '.pinfoldignore'

// ownMarks contains, for each kind of directory that is never stored, two names by which it is known.
const ownMarks = [['identity.key', 'config.toml'], ['owner.json', 'owner.lock'], ['datastore_spec', 'config'], ['SHARDING', '_README']]

const isSecret = (name) => /^\.(ssh|gnupg|aws|kube|env(rc)?([^a-z].*)?|secret.*|netrc|pgpass|git-credentials|ipfs|ipfs-cluster)$/is.test(name)

// homeMarks has names by which a home folder is known.
const homeMarks = ['.bashrc', '.bash_history', '.zshrc', '.zsh_history', '.profile', '.Xauthority', '.CFUserTextEncoding', 'NTUSER.DAT']

// keyStart matches the beginning of a sheet or a saved key. The peer finds those that were typed by hand.
const keyStart = /^(pinfold-key-1 |# pinfold (key )?sheet)/

const omissions = {
	unreadable: (n) => `Could not read ${n('entry', 'entries')}`,
	hidden: (n) => `Left out ${n('hidden entry', 'hidden entries')}`,
	secret: (n) => `Left out ${n('hidden entry', 'hidden entries')} that may contain secrets`,
	own: (n) => `Left out ${n('entry', 'entries')} with the data or keys of pinfold or IPFS`,
	garbled: (n) => `Save ${ignoreFile} as UTF-8. Because it is not, left out ${n('folder', 'folders')}`,
	ignored: (n) => `Ignored ${n('entry', 'entries')}`,
}

// uploadPrivacy returns who may read the next upload. It holds for the whole tab, so that a visit to another page reveals nothing.
const uploadPrivacy = () => ({ isPrivate: sessionStorage.uploadsPrivate === 'true', readers: sessionStorage.uploadReaders ?? '' })

// uploadOptions returns what the user has chosen on the page Add, or the defaults on other pages.
function uploadOptions() {
	const field = (name) => document.getElementById('upload-' + name)
	return {
		hidden: field('hidden')?.value ?? '', dates: field('dates')?.checked ?? true, split: field('split')?.checked,
		raid: field('raid')?.value.trim(), ignore: field('ignore')?.value ?? '', ...uploadPrivacy(),
	}
}

// An entry has a name, and either a function file that returns a File, or a function list that
// returns the entries of a folder. Both can fail.

function droppedEntry(entry) {
	if (entry.isFile) return { name: entry.name, file: () => new Promise((done, fail) => entry.file(done, fail)) }
	const list = async () => {
		const reader = entry.createReader(), all = []
		for (;;) {
			const more = await new Promise((done, fail) => reader.readEntries(done, fail))
			if (!more.length) return all.map(droppedEntry)
			all.push(...more)
		}
	}
	return { name: entry.name, list }
}

// chosenEntries returns the entries for the files from the browser's dialog.
function chosenEntries(files, depth = 0) {
	const groups = new Map(), namesOf = (file) => (file.webkitRelativePath || file.name).split('/')
	for (const file of files) {
		const name = namesOf(file)[depth]
		if (!groups.has(name)) groups.set(name, [])
		groups.get(name).push(file)
	}
	return [...groups].flatMap(([name, group]) => namesOf(group[0]).length === depth + 1 ?
		group.map((file) => ({ name, file: async () => file })) : { name, list: async () => chosenEntries(group, depth + 1) })
}

// choose returns the files to upload, each with its path, and a note about the rest. It asks
// before strangers get hidden files, and about those that can be secrets. A browser does not tell who may read a file.
async function choose(roots, options) {
	if (options.isPrivate && !options.readers && !options.hidden) options = { ...options, hidden: 'all' } // nobody else reads them
	const hiddenRoots = options.hidden === 'all' ? [] : roots.filter((root) => root.name[0] === '.' && root.name !== '.DS_Store')
	const refused = hiddenRoots.filter((root) => !confirm(`“${root.name}” is hidden, so it can be a secret. Everybody who can read the cluster would get it, unless you choose “Private” on the page Add. Add it?`))
	roots = roots.filter((root) => !refused.includes(root))

	let chosen = await chooseBy(roots, options)
	const why = chosen.hasHome ? 'it has a home folder, where they hold passwords. To keep others from reading, choose “Private” on the page Add' : 'membersOnly' in document.body.dataset ? '' : 'strangers can read the files of this cluster'
	if (!options.hidden && chosen.hidden.length && why) chosen = await chooseBy(roots, { ...options, hidden: askAboutHidden(chosen, why) })
	return { ...chosen, note: `${chosen.note} ${noteAbout({ hidden: [], secret: refused.map((root) => root.name) })}`.trim() }
}

// askAboutHidden returns the user's choice for the option hidden.
function askAboutHidden({ hidden }, why) {
	const names = hidden.slice(0, 3).map((path) => `“${path}”`).join(', ')
	return confirm(`This folder has hidden files, such as ${names}, and ${why}. Add them too? With Cancel, only they are left out.`) ? 'no-secrets' : 'none'
}

// chooseBy is like choose, but asks nothing. In the result, hidden has the hidden entries that nobody has agreed to.
async function chooseBy(roots, options) {
	const files = [], folders = [], hidden = [], left = { unreadable: [], hidden: [], secret: [], own: [], garbled: [], ignored: [] }
	let hasHome = false
	const visit = async (entry, path, rules, flags) => {
		if (entry.file) {
			const file = await entry.file()
			const start = await file.slice(0, 32).text() // a file that fails later would end the whole upload
			return keyStart.test(start) ? left.own.push(path) : files.push({ path, file })
		}
		const entries = (await entry.list()).sort((a, b) => a.name < b.name ? -1 : 1), named = new Map(entries.map((e) => [e.name, e]))
		if (entry.name === 'pinfold-blocks' || ownMarks.some((mark) => mark.every((name) => named.has(name)))) return left.own.push(path)
		hasHome ||= homeMarks.some((name) => named.has(name))
		const saved = await named.get(ignoreFile)?.file(), patterns = saved ? await textOf(saved) : ''
		const lostItsEnd = await saved?.slice(-1).text() === '\n' && !patterns.endsWith('\n') // ASCII was appended to UTF-16
		if (lostItsEnd || linesOf(patterns).some((line) => /^(?!#).*[\0\ufffd]/s.test(line))) return left.garbled.push(path) // that pattern would not keep its files out
		rules = rules.concat(parseRules(path, patterns))
		if (!entries.length) folders.push(path)
		for (const e of entries) {
			const below = path + '/' + e.name, isHidden = e.name[0] === '.' && options.hidden === 'none'
			if (isIgnored([...rules, ...flags], below, !e.file) || isHidden && e.name === ignoreFile) left.ignored.push(below)
			else if (isHidden) left.hidden.push(below)
			else if (options.hidden !== 'all' && isSecret(e.name)) left.secret.push(below)
			else {
				if (e.name[0] === '.' && !options.hidden) hidden.push(below)
				await visit(e, below, rules, flags).catch(() => left.unreadable.push(below))
			}
		}
	}
	for (const root of withDistinctNames(roots)) await visit(root, root.name, [], parseRules(root.name, options.ignore)).catch(() => left.unreadable.push(root.name))
	return { files, folders, hidden, hasHome, note: noteAbout(left) }
}

// withDistinctNames numbers entries that have the same name. Some phones call every photo image.jpg.
function withDistinctNames(entries) {
	const given = new Set(entries.map((e) => e.name)), used = new Set()
	return entries.map((entry) => {
		let name = entry.name
		for (let n = 2; used.has(name) || name !== entry.name && given.has(name); n++) name = entry.name.replace(/(\.[^.]*)?$/, ` (${n})$1`)
		used.add(name)
		return { ...entry, name }
	})
}

function noteAbout(left) {
	const sentences = Object.entries(left).filter(([, paths]) => paths.length).map(([reason, paths]) => {
		const counted = (one, many) => `${paths.length} ${paths.length > 1 ? many : one}`
		const shown = paths.slice(0, reason === 'unreadable' ? 20 : 3), more = paths.length - shown.length
		return `${omissions[reason](counted)}: ${shown.map((p) => `“${p}”`).join(', ')}${more ? ` and ${more} more` : ''}.`
	})
	if (left.hidden.length || left.secret.length) sentences.push('To include these hidden files, open Options on the page Add.')
	return sentences.join(' ')
}

// formOf returns the body of a request with the result of choose.
function formOf({ files, folders }, withDates) {
	const parts = [...files, ...folders.map((path) => ({ path, file: new Blob([], { type: 'application/x-directory' }) }))]
	const body = new FormData(), key = (part) => part.path.replaceAll('/', '\0') // the server needs the files of a folder in a row
	for (const { path, file } of parts.sort((a, b) => key(a) < key(b) ? -1 : 1)) {
		const seconds = Math.floor(file.lastModified / 1000)
		const date = withDates && file.lastModified ? `?mtime=${seconds}&mtime-nsecs=${(file.lastModified - seconds * 1000) * 1e6}` : ''
		body.append('file' + date, file, encodeURIComponent(path))
	}
	return body
}

// A browser cannot ask the disk, so this goes by what is usual on the system.
const ignoresCase = /Windows|Macintosh|Android/.test(navigator.userAgent)

const isIgnored = (rules, path, isFolder) =>
	rules.findLast((r) => (isFolder || !r.onlyFolder) && r.pattern.test(path.slice(r.folder.length + 1).normalize()))?.include === false

// CR ends a line only in a file without LF. Joined files have a byte order mark where the next one begins.
const linesOf = (text) => text.split(text.includes('\n') ? /\r?\n|\ufeff/ : /\r|\ufeff/)

// parseRules reads patterns with the syntax of .gitignore, for the entries below a folder.
function parseRules(folder, text) {
	return linesOf(text.normalize()).flatMap((line) => {
		line = line.replace(/(^|[^\\]) +$/, '$1')
		if (!line || line[0] === '#') return []
		const include = line[0] === '!', onlyFolder = line.endsWith('/')
		line = line.slice(include ? 1 : 0, onlyFolder ? -1 : undefined)
		const names = (line.includes('/') ? line.replace(/^\//, '') : '**/' + line).split('/')
		const source = names.map((name, i) => {
			const isLast = i === names.length - 1
			if (name === '**') return isLast ? '.+' : '(?:.*/)?'
			return name.replace(/\\.|\[[!^]?\]?(?:\[:\w+:\]|\\.|[^\]])*\]|./gsu, translateToken) + (isLast ? '' : '/')
		})
		try {
			return [{ folder, include, onlyFolder, pattern: new RegExp(`^${source.join('')}$`, ignoresCase ? 'sui' : 'su') }]
		} catch {
			return [] // as in git, an invalid pattern matches nothing
		}
	})
}

const characterClasses = { alnum: 'A-Za-z0-9', alpha: 'A-Za-z', digit: '0-9', lower: 'a-z', upper: 'A-Z', space: '\\s', blank: ' \\t', xdigit: '0-9A-Fa-f' }

function translateToken(token) {
	const literal = (text) => `\\u{${text.codePointAt(0).toString(16)}}`
	if (token === '*') return '[^/]*'
	if (token === '?') return '[^/]'
	if (token[0] !== '[') return literal(token.replace(/^\\(?=.)/s, ''))
	return token.replace(/^\[[!^]/, '[^/').replace(/\[:(\w+):\]|\\(.)|(\])(?=.)/gsu, (_, name, escaped, bracket) => characterClasses[name] ?? literal(escaped ?? bracket ?? name))
}

// storedSize estimates how many bytes files take in the archive. Large files that are probably
// equal count once, and long runs of zeros do not count.
async function storedSize(files) {
	const large = 1 << 20, chunk = 256 << 10, seen = new Set(), sizes = new Map()
	const read = async (file, at, bytes) => new Uint8Array(await file.slice(at, at + bytes).arrayBuffer().catch(() => [1]))
	const isZero = (bytes) => bytes.every((b) => b === 0)
	for (const { file } of files) sizes.set(file.size, sizes.has(file.size))
	let total = 0
	for (const { file } of files) {
		const mayRepeat = file.size >= large && sizes.get(file.size)
		const samples = Math.max(Math.min(Math.floor(file.size / (16 * large)), 128), mayRepeat ? 1 : 0)
		let stored = file.size, sum = 0
		for (let i = 0; i < samples; i++) {
			const step = Math.floor(file.size / samples), at = i * step + Math.floor(step / 2), piece = await read(file, at, 4096)
			sum = piece.reduce((s, b) => (s * 31 + b) | 0, sum)
			if (isZero(piece) && isZero(await read(file, at - at % chunk, chunk))) stored -= step
		}
		if (!mayRepeat || !seen.has(file.size + ' ' + sum)) total += stored
		seen.add(file.size + ' ' + sum)
	}
	return total
}
