package ipfsclient

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ipfs/boxo/datastore/dshelp"
	"github.com/ipfs/boxo/ipld/merkledag"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	flatfs "github.com/ipfs/go-ds-flatfs"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

const usualSpec = `{"mounts":[{"mountpoint":"/blocks","path":"blocks","shardFunc":"/repo/flatfs/shard/v1/next-to-last/2","type":"flatfs"},` +
	`{"mountpoint":"/","path":"datastore","type":"levelds"}],"type":"mount"}`

// seemingKubo makes the process of a test look like a Kubo to the kernel.
type seemingKubo struct {
	t        *testing.T
	repo     string
	listener net.Listener
	lock     *os.File
}

func seemLikeKubo(t *testing.T) *seemingKubo {
	k := &seemingKubo{t: t, repo: t.TempDir()}
	var err error
	k.listener, err = net.Listen("tcp4", "127.0.0.1:0")
	k.check(err)
	t.Cleanup(func() { k.listener.Close() })
	k.lock, err = os.Create(filepath.Join(k.repo, "repo.lock"))
	k.check(err)
	t.Cleanup(func() { k.lock.Close() })

	k.write("api", fmt.Sprint("/ip4/127.0.0.1/tcp/", k.listener.Addr().(*net.TCPAddr).Port))
	k.write("config", "{}")
	k.write("datastore_spec", usualSpec)
	k.check(os.Mkdir(filepath.Join(k.repo, "blocks"), 0o700))
	k.check(os.Mkdir(filepath.Join(k.repo, "datastore"), 0o700))
	return k
}

func (k *seemingKubo) check(err error) {
	k.t.Helper()
	if err != nil {
		k.t.Fatal(err)
	}
}

func (k *seemingKubo) write(name, text string) {
	k.check(os.WriteFile(filepath.Join(k.repo, name), []byte(text), 0o600))
}

// moveToOtherFS replaces a folder by a symlink to a file system that is not among plainFileSystems.
func (k *seemingKubo) moveToOtherFS(folder string) {
	k.check(os.Remove(filepath.Join(k.repo, folder)))
	k.check(os.Symlink("/proc", filepath.Join(k.repo, folder)))
}

func (k *seemingKubo) url() string { return "http://" + k.listener.Addr().String() + "/api/v0/" }

func (k *seemingKubo) finder() func() *localKubo {
	var f kuboFinder
	return func() *localKubo { return f.find(k.url()) }
}

func TestBlockFolderFollowsKubosLayout(t *testing.T) {
	elsewhere := t.TempDir()
	for name, tc := range map[string]struct{ spec, config, want string }{
		"the default":     {usualSpec, "{}", "blocks"},
		"a filestore":     {usualSpec, `{"Experimental":{"FilestoreEnabled":true}}`, "blocks"},
		"a path":          {strings.Replace(usualSpec, `"blocks"`, `"`+elsewhere+`"`, 1), "{}", elsewhere},
		"a single folder": {`{"path":"datastore","type":"pebbleds"}`, "{}", "datastore"},
	} {
		t.Run(name, func(t *testing.T) {
			k := seemLikeKubo(t)
			k.write("datastore_spec", tc.spec)
			k.write("config", tc.config)
			c, err := New(Config{API: k.url(), Repo: "/ignored"})
			k.check(err)

			if !filepath.IsAbs(tc.want) {
				tc.want = filepath.Join(k.repo, tc.want)
			}
			if got := c.BlockFolder(); !isSameFile(got, tc.want) {
				t.Fatalf("BlockFolder = %q, want %q", got, tc.want)
			}
			if got, want := c.finder.find(c.baseURL).hasUsualLayout(), name == "the default"; got != want {
				t.Errorf("hasUsualLayout = %v, want %v", got, want)
			}
		})
	}
}

func TestDiskOfTheNamedRepositoryIsMeasured(t *testing.T) {
	k := seemLikeKubo(t)
	c, _ := served(t, Config{Repo: k.repo}, kubo(says(200, "application/json",
		`{"environment":{"IPFS_PATH":"/data/ipfs"},"diskinfo":{"free_space":7,"total_space":7}}`)))
	check := func(when string, wantKubos bool, wantWatched string) {
		t.Helper()
		if stat, err := c.RepoStat(t.Context()); err != nil || (stat.Free == 7) != wantKubos {
			t.Errorf("%s: %d bytes are free, %v; want Kubo's figure: %v", when, stat.Free, err, wantKubos)
		}
		if risks, err := c.Risks(t.Context()); err != nil || risks.WatchedInstead != wantWatched {
			t.Errorf("%s: WatchedInstead = %q, %v, want %q", when, risks.WatchedInstead, err, wantWatched)
		}
	}

	check("while Kubo uses the repository", false, "")
	k.check(os.Remove(k.lock.Name()))
	check("after Kubo has moved", true, "/data/ipfs")
}

func TestKuboIsFoundOnlyWithProof(t *testing.T) {
	t.Run("the usual Kubo", func(t *testing.T) {
		if findLocalKubo(seemLikeKubo(t).url()) == nil {
			t.Error("found nothing")
		}
	})

	for name, change := range map[string]func(*seemingKubo){
		"a tunnel has the port":       func(k *seemingKubo) { k.check(k.lock.Close()) },
		"Kubo has stopped":            func(k *seemingKubo) { k.check(k.listener.Close()) },
		"Kubo forwards the port":      func(k *seemingKubo) { k.write("api", "/ip4/127.0.0.1/tcp/1") },
		"the blocks are in no folder": func(k *seemingKubo) { k.write("datastore_spec", `{"bucket":"b","type":"s3ds"}`) },
	} {
		t.Run(name, func(t *testing.T) {
			k := seemLikeKubo(t)
			change(k)
			if found := findLocalKubo(k.url()); found != nil {
				t.Errorf("found %+v", found)
			}
		})
	}
}

func TestAllDisksAreSyncedWhenProofEnds(t *testing.T) {
	for name, change := range map[string]func(*seemingKubo){
		"Kubo stops": func(k *seemingKubo) { k.listener.Close() },
		"a copy hides the repository": func(k *seemingKubo) {
			k.check(os.Remove(filepath.Join(k.repo, "repo.lock")))
			k.write("repo.lock", "")
		},
		"the blocks are on an unusual file system": func(k *seemingKubo) { k.moveToOtherFS("blocks") },
		"the pins are on an unusual file system":   func(k *seemingKubo) { k.moveToOtherFS("datastore") },
	} {
		t.Run(name, func(t *testing.T) {
			k := seemLikeKubo(t)
			if !syncFileSystems([]string{k.repo}) {
				t.Skip("the temporary folder is on an unusual file system")
			}
			fullSyncs := 0
			s := diskSyncer{find: k.finder(), syncAll: func() { fullSyncs++ }}

			s.sync([]cid.Cid{cid.Undef})
			s.sync([]cid.Cid{cid.Undef})
			if fullSyncs != 1 {
				t.Errorf("synced all disks %d times, want only the first time", fullSyncs)
			}

			change(k)
			s.sync([]cid.Cid{cid.Undef})
			s.sync([]cid.Cid{cid.Undef})
			if fullSyncs != 3 {
				t.Errorf("synced all disks %d times, want 3", fullSyncs)
			}
		})
	}
}

// store writes the file of a block, as Kubo does.
func (k *seemingKubo) store(b blocks.Block) cid.Cid {
	name := dshelp.MultihashToDsKey(b.Cid().Hash()).BaseNamespace()
	shard := filepath.Join("blocks", flatfs.NextToLast(2).Func()(name))
	k.check(os.MkdirAll(filepath.Join(k.repo, shard), 0o700))
	k.write(filepath.Join(shard, name+".data"), string(b.RawData()))
	return b.Cid()
}

func TestOnlyWholeSmallDAGsAreSyncedByTheirFiles(t *testing.T) {
	k := seemLikeKubo(t)
	parent := func(children ...cid.Cid) *merkledag.ProtoNode {
		var n merkledag.ProtoNode
		for _, child := range children {
			k.check(n.AddRawLink("", &ipld.Link{Cid: child}))
		}
		return &n
	}
	inline := func(n *merkledag.ProtoNode) cid.Cid {
		k.check(n.SetCidBuilder(cid.V1Builder{Codec: cid.DagProtobuf, MhType: multihash.IDENTITY}))
		return n.Cid()
	}
	leaf := k.store(merkledag.NewRawNode([]byte("leaf")))
	missing := merkledag.NewRawNode([]byte("missing")).Cid()

	for name, tc := range map[string]struct {
		root cid.Cid
		want bool
	}{
		"a small DAG":                {k.store(parent(leaf)), true},
		"an inline root":             {inline(parent(leaf)), true},
		"a missing leaf":             {k.store(parent(leaf, missing)), false},
		"the same below inline data": {inline(parent(missing)), false},
		"many blocks":                {k.store(parent(slices.Repeat([]cid.Cid{leaf}, disk.FewFiles)...)), false},
		"unknown blocks":             {cid.Undef, false},
	} {
		if got := syncSmallDAGs(findLocalKubo(k.url()), []cid.Cid{tc.root}); got != tc.want {
			t.Errorf("%s: syncSmallDAGs = %v, want %v", name, got, tc.want)
		}
	}
}

func TestRepositoryOfRealKuboIsFound(t *testing.T) {
	d := kubotest.Start(t)
	at, err := parseAPI(d.API)
	if err != nil {
		t.Fatal(err)
	}

	want, _ := filepath.EvalSymlinks(d.Repo)
	if found := findLocalKubo(at.baseURL); found == nil || found.repo != want {
		t.Errorf("found %+v, want the repository %s", found, want)
	}
}
