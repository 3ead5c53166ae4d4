package follow

// A scan keeps a record of each file and block in memory, and Go's collector would let
// the heap grow to twice that. In a small folder, a tighter collector would only cost time.
const (
	manyFiles = 10_000
	manyBytes = 25 << 30
)

// needsMuchMemory reports whether the folder is large.
func (p *folderPass) needsMuchMemory() bool {
	files, bytes := p.tree.Count()
	return files >= manyFiles || bytes >= manyBytes
}
