package history

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/pinset"
)

// Leftovers says for each CID which of the members that have answered have its data in any way.
type Leftovers map[cid.Cid]map[peer.ID]bool

// AskAbout asks the members once about some CIDs.
func (h *History) AskAbout(ctx context.Context, cids []cid.Cid) Leftovers {
	found := Leftovers{}
	cids = slices.DeleteFunc(slices.Clone(cids), func(k cid.Cid) bool {
		isRepeated := found[k] != nil
		found[k] = map[peer.ID]bool{}
		return isRepeated
	})

	for part := range slices.Chunk(cids, ask.BatchStatuses) {
		answers := h.members.AskAnswering(ctx, trashRequest, ask.Items{CIDs: part})
		answers[h.self], _ = h.answerTrash(ctx, h.self, ask.Items{CIDs: part}) // after an error, this peer counts as not asked
		for id, answer := range answers {
			if len(answer) != len(part) {
				continue
			}
			for i, t := range answer {
				found[part[i]][id] = t.Until > 0 || t.Garbage
			}
		}
	}
	return found
}

// Of returns the members that have the data of one of some CIDs, and those that have answered that they have none.
// Without CIDs, nobody is named.
func (l Leftovers) Of(cids []cid.Cid) (holders, erased []peer.ID) {
	holders, erased = []peer.ID{}, []peer.ID{}
	denials := map[peer.ID]int{}
	for _, k := range cids {
		for id, has := range l[k] {
			if has {
				holders = append(holders, id)
			} else {
				denials[id]++
			}
		}
	}

	for id, n := range denials {
		if n == len(cids) {
			erased = append(erased, id)
		}
	}
	slices.Sort(holders)
	slices.Sort(erased)
	return slices.Compact(holders), erased
}

// makersOfWithdrawals maps their IDs to their makers.
func (h *History) makersOfWithdrawals(ctx context.Context) map[string]peer.ID {
	all, _ := h.cfg.Items.Withdrawals(ctx, item.Caller) // after an error, nobody is named
	makers := map[string]peer.ID{}
	for _, w := range all {
		makers[w.ID] = w.By
	}
	return makers
}

// requestKey stores the number of copies that an admin has asked to delete, a space, and what they are.
var requestKey = ds.NewKey("/history/request")

// noteRequest remembers what a request is about if it names only versions that withdrawals have replaced.
func (h *History) noteRequest(ctx context.Context, cids []cid.Cid, copies uint64) {
	all, err := h.cfg.Items.Withdrawals(ctx, item.Caller)
	var named []string
	var bytes uint64
	replaced := cid.NewSet()
	for r, readErr := range h.Removed(ctx, RemovedFilter{CIDs: cids}) {
		i := slices.IndexFunc(all, func(w pinset.Withdrawal) bool { return w.ID == r.Pin.Withdrawal() && !w.OnlyPath })
		if readErr != nil || i < 0 {
			replaced = cid.NewSet()
			break
		}
		replaced.Add(pinset.V1(r.Pin.CID))
		if name := fmt.Sprintf("%q", r.Pin.Title()+"/"+all[i].Path); !slices.Contains(named, name) {
			named, bytes = append(named, name), bytes+all[i].Bytes()
		}
	}

	// Without the note, the question has its general words.
	_ = h.cfg.Store.Delete(ctx, requestKey)
	if err == nil && len(cids) > 0 && replaced.Len() == len(cids) {
		_ = h.cfg.Store.Put(ctx, requestKey, fmt.Appendf(nil, "%d the withdrawn %s (about %s)", copies, strings.Join(named, ", "), pinset.FormatSize(bytes)))
	}
}

// NameRequest says what an admin asks to delete, given the number of such copies, or returns "". The note of
// noteRequest ends as soon as that number changes, because other copies are then among them.
func (h *History) NameRequest(copies uint64) string {
	note, _ := h.cfg.Store.Get(context.Background(), requestKey) // usually, there is none
	name, isCurrent := strings.CutPrefix(string(note), fmt.Sprint(copies, " "))
	if !isCurrent && len(note) > 0 {
		_ = h.cfg.Store.Delete(context.Background(), requestKey) // the next call tries again
		return ""
	}
	return name
}
