// Uploads the folder at argv[3] to the RPC at argv[2], level by level, and prints its CID.
import { create, globSource } from 'kubo-rpc-client'
const files = []
for await (const file of globSource(process.argv[3], '**/*')) files.push(file)
const depth = (file) => file.path.split('/').length
let root
for await (root of create({ url: process.argv[2] }).addAll(files.sort((a, b) => depth(a) - depth(b)), { wrapWithDirectory: true }));
console.log(String(root.cid))
