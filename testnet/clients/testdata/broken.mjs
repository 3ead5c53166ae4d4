// Uploads more files to the RPC at argv[2] than it has space for, and prints how each attempt ends.
import { randomBytes } from 'node:crypto'
import { setTimeout } from 'node:timers/promises'
import { create } from 'kubo-rpc-client'

// The pauses let the response begin, and break off, while the upload goes on.
async function* files() {
	for (let i = 0; i < 20; i++) {
		yield { path: `f${i}`, content: randomBytes(1 << 20) }
		await setTimeout(50)
	}
}

for (let attempt = 0; attempt < 6; attempt++) {
	let results = 0
	try {
		for await (const _ of create({ url: process.argv[2] }).addAll(files(), { wrapWithDirectory: true })) results++
		console.log(`ends well after ${results} results`)
	} catch {
		console.log(`throws after ${results} results`)
	}
}
