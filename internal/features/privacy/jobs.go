package privacy

import (
	"bytes"
	"context"
	"encoding/gob"
	"path/filepath"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/storage/guard"
	"github.com/pinfold/pinfold/pinset"
)

// `pinfold add` reads the disk itself, and asks before it sends anything. These endpoints give it the guard's rules,
// and take its answers.
var (
	RecallFolder = api.Endpoint[api.Body[FolderPath], []Recalled]{Method: "POST", Path: "/guard/recall", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Say what an earlier computer has chosen for a folder. This needs the unix socket."}
	GetRules = api.Endpoint[api.Body[Jobs], Encoded]{Method: "POST", Path: "/guard/rules", Scope: pinset.ScopeAdmin,
		Doc: "Return what some adds must keep back. This needs the unix socket."}
	EndJob = api.Endpoint[api.Body[EndedJob], Prepared]{Method: "POST", Path: "/guard/choices", Scope: pinset.ScopeAdmin,
		Doc: "Store what the user has chosen for an item that was just added. For a new private item, name the plain ones with its files. This needs the unix socket."}
)

// FolderPath is the body of RecallFolder.
type FolderPath struct {
	Path []byte `json:"path"` // the full one, in base64
}

// Jobs describes the adds of one command.
type Jobs struct {
	Items   []JobItem `json:"items"`
	Owner   string    `json:"owner,omitempty"`   // as in POST /add
	Private *bool     `json:"private,omitempty"` // likewise
}

// JobItem names the item of a job.
type JobItem struct {
	cluster.NewName
	VersionOf cid.Cid   `json:"version_of,omitzero"` // as in POST /add
	Readers   *[]string `json:"readers,omitempty"`   // likewise

	Into api.VersionRef `json:"into,omitzero"` // in place of the others: the item that gets single files
}

// Encoded has Go values for the commands of the same program.
type Encoded struct {
	Gob []byte `json:"gob,omitempty"`
}

// Encode returns a value as an Encoded.
func Encode[T JobRules | guard.Answers](value T) Encoded {
	var raw bytes.Buffer
	_ = gob.NewEncoder(&raw).Encode(value) // cannot fail for these types
	return Encoded{raw.Bytes()}
}

// Decode is the inverse of Encode.
func (e Encoded) Decode[T JobRules | guard.Answers]() (value T, err error) {
	return value, gob.NewDecoder(bytes.NewReader(e.Gob)).Decode(&value)
}

// JobRules is in the answer of GetRules.
type JobRules struct {
	Each   []guard.Rules // for Jobs.Items
	Shared guard.Shared

	Closed []int // positions of the jobs whose items have had choices that only the key of an earlier computer opens
}

// EndedJob is the body of EndJob.
type EndedJob struct {
	Item    cluster.NewName `json:"item"`
	Path    []byte          `json:"path,omitempty"` // of a folder, in base64
	Ignore  []string        `json:"ignore,omitempty"`
	Answers Encoded         `json:"answers,omitzero"`
}

func checkLocal(ctx context.Context) error {
	if !api.CallerOf(ctx).Local {
		return pinset.Forbidden("only the commands on this computer may ask about its paths")
	}
	return nil
}

// local returns a handler that only the commands on this computer may call.
func local[In, Out any](handle func(context.Context, In) (Out, error)) func(context.Context, api.Body[In]) (Out, error) {
	return func(ctx context.Context, in api.Body[In]) (out Out, err error) {
		if err := checkLocal(ctx); err != nil {
			return out, err
		}
		return handle(ctx, in.Value)
	}
}

func (s *Service) recallFolder(ctx context.Context, in FolderPath) ([]Recalled, error) {
	_ = s.CatchUp(ctx) // GetRules fails in the same way
	return s.RecallAt(ctx, string(in.Path))
}

func (s *Service) rulesOfJobs(ctx context.Context, in Jobs) (Encoded, error) {
	if err := s.CatchUp(ctx); err != nil {
		return Encoded{}, err
	}
	isPrivate := in.Private != nil && *in.Private
	planJob, err := s.cfg.Cluster.PlanJobs(ctx, isPrivate)
	if err != nil {
		return Encoded{}, err
	}

	var out JobRules
	for _, it := range in.Items {
		var job cluster.Job
		if k, isNoEdit := cid.Decode(it.Into.CID); isNoEdit == nil {
			job = cluster.EditOf(pinset.Item{})
			job.Item, _, err = s.cfg.Cluster.FindVersion(ctx, k, &it.Into.Owner)
		} else {
			job, err = planJob(pinset.AddOptions{Name: it.Name, From: it.From, VersionOf: it.VersionOf, Private: in.Private, Readers: it.Readers}, in.Owner)
		}
		if err != nil {
			return Encoded{}, err
		}

		rules, err := s.Rules(ctx, job)
		if err != nil {
			return Encoded{}, err
		}
		if it.VersionOf.Defined() && job.IsFirst && s.hasClosedChoices(ctx, job.Item.Key.ID) {
			out.Closed = append(out.Closed, len(out.Each))
		}
		out.Each = append(out.Each, rules)
	}

	out.Shared, err = s.Shared(ctx)
	return Encode(out), err
}

func (s *Service) endJob(ctx context.Context, in EndedJob) (out Prepared, err error) {
	in.Item.Own = true
	added, err := s.cfg.Cluster.NameConflicts(ctx, "", []cluster.NewName{in.Item})
	if len(added) == 0 { // it has another owner, or was removed meanwhile
		return out, err
	}
	newest := added[0]

	if path := string(in.Path); path != "" {
		answers, err := in.Answers.Decode[guard.Answers]()
		if err != nil {
			return out, pinset.Invalid("answers: %v", err)
		}
		f := Folder{Path: path, Ignore: in.Ignore, Answers: answers, IsPrivate: newest.IsPrivate(), HasOwnName: newest.Name != filepath.Base(path)}
		if err := s.Choose(ctx, newest.ID(), newest.Name, f); err != nil {
			return out, err
		}
	}
	return Prepared{Text: s.DescribeCopies(ctx, newest.ID())}, nil
}
