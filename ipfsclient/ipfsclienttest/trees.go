package ipfsclienttest

import (
	"bytes"
	"crypto/sha256"
	_ "embed"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// Tree is a directory with which the tests call Add.
type Tree struct {
	Name string
	Make func() files.Directory
}

// Noise returns n random bytes. The same seed always gives the same bytes.
func Noise(seed string, n int) []byte {
	out := make([]byte, n)
	rand.NewChaCha8(sha256.Sum256([]byte(seed))).Read(out)
	return out
}

func file(name string, content []byte) func() files.Directory {
	return func() files.Directory {
		return files.NewMapDirectory(map[string]files.Node{name: files.NewBytesFile(content)})
	}
}

// tree returns a function that creates a directory named "top" with the given files. The
// keys of the map are paths, and the values are the contents of the files. A path that
// ends in / stands for an empty directory. Content that starts with -> is the target of a
// symbolic link.
func tree(paths map[string]string) func() files.Directory {
	return func() files.Directory {
		return files.NewMapDirectory(map[string]files.Node{"top": below("", paths)})
	}
}

func below(prefix string, paths map[string]string) files.Directory {
	entries := map[string]files.Node{}
	for p, content := range paths {
		rest, ok := strings.CutPrefix(p, prefix)
		if !ok || rest == "" {
			continue
		}

		name, _, isDir := strings.Cut(rest, "/")
		target, isLink := strings.CutPrefix(content, "->")
		switch {
		case isDir:
			entries[name] = below(prefix+name+"/", paths)
		case isLink:
			entries[name] = files.NewSymlinkFile(target, time.Time{})
		default:
			entries[name] = files.NewBytesFile([]byte(content))
		}
	}
	return files.NewMapDirectory(entries)
}

// Trees returns the directories that the tests add. The tests add each directory once
// with each of the Variants.
func Trees() []Tree {
	many := map[string]string{}
	for i := range 3000 { // enough entries to make Kubo shard this directory, because their names and links take more than 256 KiB
		many[fmt.Sprintf("%s-%04d", strings.Repeat("long name ", 6), i)] = fmt.Sprint(i % 7)
	}

	return []Tree{
		{"empty-file", file("empty", nil)},
		{"small-file", file("hello.txt", []byte("hello, pinfold\n"))},
		{"one-chunk", file("chunk", Noise("one", 262144))},
		{"one-chunk-and-a-byte", file("chunk", Noise("one", 262145))},
		{"big-file", file("big", Noise("big", 5<<20))},
		{"zeroes", file("zeroes", make([]byte, 3<<20))},
		{"empty-dir", tree(map[string]string{"": ""})},
		{"nested", tree(map[string]string{
			"a/b/c/d/e/f/g": "deep", "a/b/x": "x", "a/empty/": "", "again/b/x": "x", "z": strings.Repeat("z", 5000)})},
		{"names", tree(map[string]string{
			"Grüße.txt": "ü", "日本語/羊.txt": "羊", "🐑": "sheep", "with space": "1", "100%": "2", "a%2Fb": "3", `quo"te`: "4",
			"plus+and&?#": "5", "back\\slash": "6", "e\u0301": "decomposed", "\u00e9": "composed", "new\nline": "7"})},
		{"links", tree(map[string]string{"to": "->file", "dangling": "->../nowhere/ü", "file": "f"})},
		{"sharded-dir", tree(many)},
	}
}

// Variant is a set of options with which the tests call Add.
type Variant struct {
	Name    string
	Flags   []string // options with which the command `ipfs add` gives the same CIDs as Add
	Options pinset.AddOptions
}

// Variants returns the options with which the tests add each of the Trees.
func Variants() []Variant {
	yes := true
	no := false
	return []Variant{
		{"v0", nil, pinset.AddOptions{}},
		{"v1", []string{"--cid-version=1"}, pinset.AddOptions{CIDVersion: 1}},
		{"v0-raw", []string{"--raw-leaves"}, pinset.AddOptions{RawLeaves: &yes}},
		{"v1-no-raw", []string{"--cid-version=1", "--raw-leaves=false"}, pinset.AddOptions{CIDVersion: 1, RawLeaves: &no}},
		{"v0-wrap", []string{"--wrap-with-directory"}, pinset.AddOptions{Wrap: true}},
		{"v1-wrap", []string{"--cid-version=1", "-w"}, pinset.AddOptions{CIDVersion: 1, Wrap: true}},
		{"v0-size-1024", []string{"--chunker=size-1024"}, pinset.AddOptions{Chunker: "size-1024"}},
		{"v1-size-1048576", []string{"--cid-version=1", "--chunker=size-1048576"}, pinset.AddOptions{CIDVersion: 1, Chunker: "size-1048576"}},
		{"v1-rabin", []string{"--cid-version=1", "--chunker=rabin"}, pinset.AddOptions{CIDVersion: 1, Chunker: "rabin"}},
		{"v0-rabin-min-avg-max", []string{"--chunker=rabin-16384-65536-131072"}, pinset.AddOptions{Chunker: "rabin-16384-65536-131072"}},
		{"v1-buzhash", []string{"--cid-version=1", "--chunker=buzhash"}, pinset.AddOptions{CIDVersion: 1, Chunker: "buzhash"}},
	}
}

//go:embed golden.txt
var goldenText []byte

// Golden returns the root CIDs that `ipfs add` computes. The keys are the names of a Tree
// and a Variant, for example "big-file v0".
func Golden() map[string]cid.Cid {
	out := map[string]cid.Cid{}
	for line := range bytes.Lines(goldenText) {
		f := strings.Fields(string(line))
		if len(f) == 3 && f[0] != "#" {
			out[f[0]+" "+f[1]] = cid.MustParse(f[2])
		}
	}
	return out
}
