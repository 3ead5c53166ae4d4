package lists

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"sync"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/pinset"
)

// PairRecords say that the data of one row contains the address of another. That stays true, so they are
// never removed. A record counts only while the list has both rows, and so returns when they are restored.
const PairRecords pinset.RecordKind[PairRecord] = "rowlink"

const pairsPerCommit = 500

// PairRecord contains the binary CIDs of two rows, and the field of the first that names the second.
type PairRecord struct {
	Row   []byte `cbor:"row"`
	Link  []byte `cbor:"link"`
	Field string `cbor:"field,omitempty"`
}

// pair is a decoded PairRecord. Its CIDs are results of RowCID.
type pair struct {
	row, link cid.Cid
	field     string
}

// digest returns a part of a record's ID. Its length is a multiple of 5, so it also gives a prefix of the key.
func digest(text string) string { return fmt.Sprintf("%.10x", sha256.Sum256([]byte(text))) }

func (p pair) id(list ByName) string {
	return digest(list.Name) + digest(p.row.KeyString()+p.link.KeyString())
}

func (ls *Service) storePairs(ctx context.Context, list ByName, pairs []pair) error {
	var ops []pinset.Op
	seen := map[string]bool{}
	for _, p := range pairs {
		op, err := PairRecords.Set(p.id(list), PairRecord{Row: p.row.Bytes(), Link: p.link.Bytes(), Field: p.field})
		if err != nil {
			return err
		}
		if !seen[op.Key] {
			seen[op.Key] = true
			ops = append(ops, op)
		}
	}

	for group := range slices.Chunk(ops, pairsPerCommit) {
		if _, err := ls.cfg.Records.Commit(ctx, group...); err != nil {
			return err
		}
	}
	return nil
}

// pairs returns the recorded pairs of a list by their IDs, also those whose rows are gone.
func (ls *Service) pairs(ctx context.Context, list ByName) (map[string]pair, error) {
	entries, err := ls.cfg.Records.Records(ctx, PairRecords.Key(digest(list.Name)))
	pairs := map[string]pair{}
	for id, r := range PairRecords.Decode(entries) {
		row, rowErr := cid.Cast(r.Row)
		link, linkErr := cid.Cast(r.Link)
		if rowErr == nil && linkErr == nil {
			pairs[id] = pair{row: pinset.V1(row), link: pinset.V1(link), field: shorten(r.Field, maxQuoted)}
		}
	}
	return pairs, err
}

// linkedRow is a row with links that are not safe.
type linkedRow struct {
	state pinset.State // with these links
	notes []string
}

// linkCache keeps the linked rows of each list until the aggregator's next count.
type linkCache struct {
	mu      sync.Mutex
	answers overview.Answers
	rows    map[ByName]map[cid.Cid]linkedRow
}

func (c *linkCache) get(answers overview.Answers, list ByName) map[cid.Cid]linkedRow {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.answers.IsSameCount(answers) {
		return nil
	}
	return c.rows[list]
}

func (c *linkCache) set(answers overview.Answers, list ByName, rows map[cid.Cid]linkedRow) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.rows == nil || !c.answers.IsSameCount(answers) {
		c.answers = answers
		c.rows = map[ByName]map[cid.Cid]linkedRow{}
	}
	c.rows[list] = rows
}

// linkedRows returns the rows of a list whose links are not all safe. The caller must not change the result.
func (ls *Service) linkedRows(ctx context.Context, answers overview.Answers, list ByName) (map[cid.Cid]linkedRow, error) {
	if rows := ls.links.get(answers, list); rows != nil {
		return rows, nil
	}
	pairs, err := ls.pairs(ctx, list)
	if err != nil {
		return nil, err
	}

	isRow := func(row cid.Cid) bool {
		_, readErr := ls.cfg.Records.Pin(ctx, row, list.owner())
		if pinset.KindOf(readErr) != pinset.KindNotFound {
			err = cmp.Or(err, readErr)
		}
		return readErr == nil
	}
	rows := followPairs(pairs, isRow, answers.StateOf)
	if err == nil {
		ls.links.set(answers, list, rows)
	}
	return rows, err
}

// followPairs passes the state of each link on to its rows, and from these to theirs.
func followPairs(pairs map[string]pair, isRow func(cid.Cid) bool, own func(cid.Cid) pinset.State) map[cid.Cid]linkedRow {
	byLink := map[cid.Cid][]pair{}
	var queue []cid.Cid
	for _, p := range pairs {
		if byLink[p.link] == nil && own(p.link) != pinset.StateSafe && isRow(p.link) {
			queue = append(queue, p.link)
		}
		byLink[p.link] = append(byLink[p.link], p)
	}

	rows := map[cid.Cid]linkedRow{}
	state := func(row cid.Cid) pinset.State {
		if r, isLinked := rows[row]; isLinked {
			return r.state
		}
		return own(row)
	}
	followed := map[pair]bool{}
	for ; len(queue) > 0; queue = queue[1:] {
		for _, p := range byLink[queue[0]] {
			if !isRow(p.row) {
				continue
			}

			followed[p] = true
			before := state(p.row)
			rows[p.row] = linkedRow{state: judge.Linking(before, state(p.link))}
			if state(p.row) != before {
				queue = append(queue, p.row)
			}
		}
	}

	for p := range followed {
		r := rows[p.row]
		r.notes = append(r.notes, cmp.Or(p.field, "link")+": "+state(p.link).Words())
		rows[p.row] = r
	}
	for _, r := range rows {
		slices.Sort(r.notes)
	}
	return rows
}
