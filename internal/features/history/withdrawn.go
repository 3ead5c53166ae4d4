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
	"github.com/pinfold/pinfold/pinset"
)

// AskAbout returns the members that have the data of one of some CIDs in any way, and those that answer that they
// have none. Without CIDs, there is nothing to ask, and nobody is named.
func (h *History) AskAbout(ctx context.Context, cids []cid.Cid) (holders, erased []peer.ID) {
	holders, erased = []peer.ID{}, []peer.ID{}
	denials := map[peer.ID]int{}
	for part := range slices.Chunk(cids, ask.BatchStatuses) {
		answers := h.members.AskAnswering(ctx, trashRequest, ask.Items{CIDs: part})
		answers[h.self], _ = h.answerTrash(ctx, h.self, ask.Items{CIDs: part}) // after an error, this peer counts as not asked
		for id, answer := range answers {
			if !slices.ContainsFunc(answer, func(t pinset.Trashed) bool { return t.Until > 0 || t.Garbage }) {
				denials[id] += len(answer)
			} else if !slices.Contains(holders, id) {
				holders = append(holders, id)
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
	return holders, erased
}

// makersOfWithdrawals maps their IDs to their makers.
func (h *History) makersOfWithdrawals(ctx context.Context) map[string]peer.ID {
	all, _ := pinset.ReadWithdrawals(ctx, h.state) // after an error, nobody is named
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
	all, err := pinset.ReadWithdrawals(ctx, h.state)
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
