package pinset

import (
	"io/fs"
	"strings"
	"time"

	"github.com/ipfs/go-cid"
)

// AddOptions are the options for adding files. The defaults are those of Kubo.
type AddOptions struct {
	CIDVersion     int    // version of the CIDs, 0 or 1
	RawLeaves      *bool  // store file data in raw blocks; nil means true if CIDVersion is 1
	Chunker        string // how files are split into blocks; "" means size-262144
	Wrap           bool   // wrap the files in a directory
	UnnamedDir     bool   // the files are one directory without a name, so the paths of its entries have no prefix
	AnyOrder       bool   // the files can return to a directory that they have left, so all directories stay in memory until the end
	Progress       bool   // report how many bytes of each file have been read
	ReportWaits    bool   // report when the add waits for disk space
	Name           string // name of the pin; "" means the name of the added file
	Unnamed        bool   // leave the pin without a name, instead of naming it after the file
	RenameExisting bool   // if the CID is already pinned, change only the name of the pin
	OnlyHash       bool
	NoPin          bool              // do not pin, so the next garbage collection removes the data
	Metadata       map[string]string // metadata of the new pins; stored only if the peer uses another cluster as its IPFS node
	NamePrefix     string            // of the client's token; the names of the new pin and of an existing one must begin with it
	Layout         Layout
	Size           uint64 // expected size of each root in bytes, or 0; data that is too large for one member is split

	// Named has the query parameters of the request. If the data is pinned already, or has an earlier
	// version, only the options with a value or with one of these names change.
	Named []string

	// From says where the files come from, such as the path of their folder. If it is set, a file
	// that this peer has added before with the same name and From gets a new version.
	From string
	// VersionOf is the CID of a pin with the name in Name, or undefined. If it is set, the new pin
	// becomes the newest version of that item, whoever has added it. It needs From.
	VersionOf cid.Cid
	// NoVersion keeps the new pin apart from earlier ones with the same name and From.
	NoVersion bool
	// Exact makes a new version without the files that have come into its item from elsewhere.
	Exact bool
	// UnknownFiles decides about the files that the folder lacks, if pinfold cannot tell whether they have come from it.
	UnknownFiles UnknownFiles
	// WithoutWithdrawals is the yes to a refusal with the cause ErrClosedWithdrawals.
	WithoutWithdrawals bool

	// Private says whether the files are encrypted. If it is nil, they are not, and the add is refused where they may be
	// meant to be. Readers replaces the other members that can open them, unless it is nil.
	Private *bool
	Readers *[]string
	// IsGuarded says that the files come from this peer's user, and that nobody has judged them yet; see package guard.
	IsGuarded bool
	// ReadingKeys is set if the files are a private folder already; see Pin.ReadingKeys. It must never come from a request.
	ReadingKeys []string

	// NodePin returns the name and the base for the pin of a root on the IPFS node. If it is nil,
	// all pins get the name that Add has received.
	NodePin func(root Added) (name string, base Base)

	// NotUpload lets a small file of pinfold's own pass the disk quota on Kubo. It must never come
	// from a client's request.
	NotUpload bool

	// NodeDefaults takes the options that the user has not given from Kubo's import settings.
	NodeDefaults bool
	// Given marks the options whose zero value the user has chosen.
	Given struct{ CIDVersion, Hash, Trickle bool }

	// Kubo contains query parameters for Kubo's command add. If it is set, a Kubo node
	// creates the blocks according to these parameters and its own configuration, and not the
	// options above.
	Kubo map[string][]string

	// Changed returns Changed.Paths for a private upload, once its files were read. It can be nil.
	Changed func() []string
}

// FromProgram is the value of AddOptions.From for data that a program adds as an item of its own.
const FromProgram = "program"

// UnknownFiles is a value of AddOptions.UnknownFiles. Without one, the files are kept, and named in a warning.
type UnknownFiles string

// The values of UnknownFiles.
const (
	AskAboutUnknown UnknownFiles = "ask"  // fail with the cause ErrUnknownFiles
	KeepUnknown     UnknownFiles = "keep" // they are those of others
	OmitUnknown     UnknownFiles = "omit" // they were deleted from the folder
)

// Layout controls how the embedded node splits data into blocks. Zero is Kubo's default.
// For a Kubo node, only Hash, Trickle and the numbers of links have an effect.
type Layout struct {
	Hash    uint64 // multihash code of the hash function; 0 means sha2-256
	Trickle bool   // build trickle DAGs instead of balanced ones
	Inline  int    // blocks of up to this size in bytes are stored inside their CID, as identity CIDs

	FileLinks      int // maximum number of links in one block of a file; 0 means 174
	DirectoryLinks int // maximum number of entries in a directory that is not sharded; 0 means no limit
	Fanout         int // fanout of sharded directories, 0 means 256
	NoEmptyDirs    bool

	ShardBy    string // how the size of a directory is measured: "links", "block" or "disabled"; "" means "links"
	ShardAbove int    // size in bytes above which a directory is sharded; 0 means 256 KiB

	KeepMode, KeepMtime bool        // store mode and modification time of each file
	Mode                fs.FileMode // file mode to store for all files; 0 means none
	Mtime               time.Time

	// RawContent puts the content of a file with one chunk into a raw leaf, so that a new date or mode changes only
	// a small root. `ipfs add` has no such layout. The tag keeps the indexes of folders without it valid.
	RawContent bool `json:",omitempty"`
}

// Added is an added file or directory, or the progress of a file that is being added. In
// a progress report, CID is undefined, and Bytes is the number of bytes read so far.
type Added struct {
	Path  string
	CID   cid.Cid
	Size  uint64 // size of the DAG in bytes, with repeated blocks counted each time, as in UnixFS
	Bytes uint64

	Handover *Handover // set only in the progress reports of data that is split
	Waiting  string    // for what the add waits; set only in a report of that, see AddOptions.ReportWaits

	ExpireAt    time.Time // for a root, when its pin expires
	Warning     string    // for a new version, which files of other members it lacks
	OtherBlocks int       // for the item with the blocks of CAR files that no root reaches, their number

	Distinct uint64 // size of the DAG in bytes, with repeated blocks counted once; 0 if not known

	// Mode and modification time of the root, even if Path is a file below the root.
	Mode       string // octal file mode, such as "0644"
	Mtime      int64  // modification time in Unix seconds
	MtimeNsecs int
}

// PinFor returns the name and the base for the pin of a root. name is the one that Add has received.
func (o AddOptions) PinFor(root Added, name string) (string, Base) {
	if o.NodePin == nil {
		return name, Base{}
	}
	return o.NodePin(root)
}

// LikelySize returns the size to show for a DAG. Distinct can be an upper bound that is slightly
// higher than the declared size. The error is then on the safe side, so the disk quota uses Distinct.
func (a Added) LikelySize() uint64 {
	if IsAbout(a.Size, a.Distinct) {
		return min(a.Size, a.Distinct)
	}
	return a.Distinct
}

// IsFarOff reports whether a size that a member claims cannot come from an honest estimate of the
// measured size.
func IsFarOff(claimed, measured uint64) bool {
	const slack = 1 << 20
	return !IsAbout(measured+slack, claimed) || claimed+slack < measured/2
}

// IsAbout reports whether a size is at most 1/15 above a declared one.
func IsAbout(declared, size uint64) bool { return size <= declared || size-declared <= declared/15 }

// IsRoot reports whether Add pins the given file or directory with these options.
func (o AddOptions) IsRoot(e Added) bool {
	switch {
	case !e.CID.Defined() || o.OnlyHash || o.NoPin:
		return false
	case o.Wrap, o.UnnamedDir:
		return e.Path == ""
	}
	return !strings.Contains(e.Path, "/")
}
