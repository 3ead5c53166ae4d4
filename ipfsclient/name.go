package ipfsclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"time"

	"github.com/ipfs/boxo/ipns"
	boxopath "github.com/ipfs/boxo/path"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// Namer reads and stores signed IPNS records. Kubo and the embedded node implement it.
type Namer interface {
	// NameRecord returns the best record that the node can find for a name, or KindNotFound.
	// The caller must check the record; see CheckNameRecord.
	NameRecord(ctx context.Context, name ipns.Name) ([]byte, error)

	// PutNameRecord announces a record that the owner of the name has signed. It refuses forged
	// and expired records, and records that are older than one that the node knows.
	PutNameRecord(ctx context.Context, name ipns.Name, record []byte) error
}

// NamerOf returns the Namer of a node. If the node has none, all calls return KindRefused.
func NamerOf(n Node) Namer {
	if c, ok := n.(*Client); ok && c.isCluster() {
		return noNamer{}
	}
	if namer, ok := n.(Namer); ok {
		return namer
	}
	return noNamer{}
}

// SupportsNames reports whether a node can read and store IPNS records.
func SupportsNames(n Node) bool {
	_, lacks := NamerOf(n).(noNamer)
	return !lacks
}

type noNamer struct{}

func (n noNamer) NameRecord(ctx context.Context, name ipns.Name) ([]byte, error) {
	return nil, n.PutNameRecord(ctx, name, nil)
}

func (noNamer) PutNameRecord(context.Context, ipns.Name, []byte) error {
	return pinset.Errorf(pinset.KindRefused, "the IPFS node of this computer does not support IPNS keys").
		WithHint("use a member that runs Kubo or the embedded node")
}

func (c *Client) NameRecord(ctx context.Context, name ipns.Name) ([]byte, error) {
	r, err := c.do(ctx, request{command: "name/get", args: args("arg", name.String()), idle: c.cfg.SlowIdleTimeout})
	if isKuboError(err) && strings.Contains(err.Error(), "not found") {
		return nil, pinset.NotFound("the IPFS node has found no record for /ipns/%s", name)
	} else if err != nil {
		return nil, fmt.Errorf("get record of /ipns/%s: %w", name, err)
	}
	defer r.close()
	return io.ReadAll(io.LimitReader(r, int64(ipns.MaxRecordSize)+1))
}

func (c *Client) PutNameRecord(ctx context.Context, name ipns.Name, record []byte) error {
	q := request{command: "name/put", args: args("arg", name.String(), "allow-offline", "true"), idle: c.cfg.SlowIdleTimeout}
	if err := c.callWithFile(ctx, q, record, &struct{}{}); err != nil {
		return fmt.Errorf("put record of /ipns/%s: %w", name, err)
	}
	return nil
}

// NameRecord is an IPNS record that has passed CheckNameRecord.
type NameRecord struct {
	Name  ipns.Name
	Data  []byte // the signed record
	Value string // path to which the name points
	Seq   uint64
	Ends  time.Time // when the record stops being valid
}

// CheckNameRecord decodes a record. It returns KindInvalid if the owner of the name has not
// signed the record, or if it has ended.
func CheckNameRecord(name ipns.Name, data []byte) (NameRecord, error) {
	rec, err := ipns.UnmarshalRecord(data)
	if err == nil {
		err = ipns.ValidateWithName(rec, name)
	}
	if err == nil {
		value, valueErr := rec.Value()
		seq, seqErr := rec.Sequence()
		ends, endsErr := rec.Validity()
		if err = errors.Join(valueErr, seqErr, endsErr); err == nil {
			return NameRecord{Name: name, Data: data, Value: value.String(), Seq: seq, Ends: ends}, nil
		}
	}
	return NameRecord{}, pinset.Wrap(pinset.KindInvalid, err, "check record of /ipns/%s", name)
}

// Resolved is the result of ResolveName.
type Resolved struct {
	Path string // /ipfs/CID, perhaps followed by names of files

	// Record is the record of the last IPNS key that led to Path. It is nil if there were only
	// DNSLinks.
	Record *NameRecord
}

// maxNames is how many names may point to each other, as in Kubo.
const maxNames = 32

// ResolveName resolves "/ipns/KEY" or "/ipns/DOMAIN", which a path can follow. It uses no cache,
// and checks every record. This process looks up DNSLinks itself.
func ResolveName(ctx context.Context, n Namer, name string) (r Resolved, err error) {
	r.Path = name
	for range maxNames {
		p, err := boxopath.NewPath(r.Path)
		if err != nil {
			return Resolved{}, pinset.Wrap(pinset.KindInvalid, err, "resolve %s", name)
		}
		if !p.Mutable() {
			return r, nil
		}

		parts := p.Segments()
		value, record, err := resolveOnce(ctx, n, parts[1])
		if err != nil {
			return Resolved{}, err
		}
		if record != nil {
			r.Record = record
		}
		r.Path = strings.Join(append([]string{strings.TrimSuffix(value, "/")}, parts[2:]...), "/")
	}
	return Resolved{}, pinset.Invalid("resolve %s: the names point to each other in a loop", name)
}

// resolveOnce returns the path to which one key or domain points.
func resolveOnce(ctx context.Context, n Namer, name string) (string, *NameRecord, error) {
	if key, err := ipns.NameFromString(name); err == nil {
		data, err := n.NameRecord(ctx, key)
		if err != nil {
			return "", nil, err
		}
		record, err := CheckNameRecord(key, data)
		return record.Value, &record, err
	}

	for entry := range strings.SplitSeq(os.Getenv("IPFS_NS_MAP"), ",") { // Kubo's stand-in for DNS, as in example.org:/ipfs/CID
		if value, ok := strings.CutPrefix(entry, name+":"); ok {
			return value, nil, nil
		}
	}

	var value string
	records, err := net.DefaultResolver.LookupTXT(ctx, "_dnslink."+strings.TrimSuffix(name, ".")+".")
	if err == nil {
		value, err = dnsLink(records)
	}
	return value, nil, pinset.Wrap(pinset.KindNotFound, err, "resolve /ipns/%s", name)
}

// dnsLink returns the path in the TXT records of a domain; see dnslink.dev. The resolver of boxo v0.43.0
// would link the DHT.
func dnsLink(records []string) (string, error) {
	var paths []string
	for _, record := range records {
		value := strings.TrimPrefix(record, "dnslink=")
		if _, err := cid.Decode(value); err == nil { // Kubo accepts this old form, too
			value = "/ipfs/" + value
		}
		if p, err := boxopath.NewPath(value); err == nil {
			paths = append(paths, p.String())
		}
	}

	if len(paths) != 1 {
		return "", fmt.Errorf("want one DNSLink record, but the domain has %d", len(paths))
	}
	return paths[0], nil
}
