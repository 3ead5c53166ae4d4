package item

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/pinfold/pinfold/pinset"
)

func TestWhatAWithdrawalKeepsOutOfAnAdd(t *testing.T) {
	for name, c := range map[string]struct {
		relation
		want reach
	}{
		"her own folder":                    {relation{continues: true, isOwnFolder: true}, contentAndPath},
		"her own folder, as a new item":     {relation{hasItsName: true, isOwnFolder: true}, contentAndPath},
		"her folder has moved":              {relation{continues: true, isByMaker: true}, contentAndPath},
		"another member continues the item": {relation{continues: true, hasItsName: true}, onlyContent},
		"her new item with that name":       {relation{hasItsName: true, isByMaker: true}, onlyContent},
		"his item with that name":           {relation{hasItsName: true}, nothing},
		"her item with another name":        {relation{isByMaker: true}, nothing},
		"a plain record for a private item": {relation{couldProbe: true, continues: true, isOwnFolder: true, isByMaker: true}, nothing},
	} {
		if got := c.reach(); got != c.want {
			t.Errorf("%s: reach = %d, want %d", name, got, c.want)
		}
	}
}

func TestPrivateItemObeysOnlySealedWithdrawals(t *testing.T) {
	p := newPeople(t)
	plainItem := versions{}.then(p.ann).item()
	privateItem := versions{}.then(p.ann, func(v pinset.Pin) pinset.Pin { return v.AsPrivate([]string{"key"}) }).item()
	plain := pinset.Withdrawal{ID: "plain", Item: plainItem.Key}
	sealed := pinset.Withdrawal{ID: pinset.PrivateWithdrawal + "sealed", Item: plainItem.Key}
	elsewhere := pinset.Withdrawal{ID: "elsewhere", Item: pinset.ItemKey{ID: 8}}

	for name, c := range map[string]struct {
		item      pinset.Item
		all, want pinset.Withdrawals
	}{
		"a plain item":                    {plainItem, pinset.Withdrawals{plain, elsewhere}, pinset.Withdrawals{plain}},
		"a private item":                  {privateItem, pinset.Withdrawals{plain, sealed}, pinset.Withdrawals{sealed}},
		"one without sealed withdrawals":  {privateItem, pinset.Withdrawals{plain}, pinset.Withdrawals{}},
		"one whose pins somebody changed": {plainItem, pinset.Withdrawals{plain, sealed}, pinset.Withdrawals{sealed}},
	} {
		if diff := cmp.Diff(c.want, ObeyedBy(c.item, c.all)); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

func TestWhoseEndOfAWithdrawalCounts(t *testing.T) {
	for name, c := range map[string]struct {
		ender
		want bool
	}{
		"her own":                           {ender{isSelf: true, isPrivate: true}, true},
		"the maker's":                       {ender{isMaker: true}, true},
		"an admin's":                        {ender{isAdmin: true}, true},
		"the follower's":                    {ender{isFollower: true, followerStands: true}, true},
		"another writer's":                  {ender{}, false},
		"an admin's, for a private item":    {ender{isAdmin: true, isPrivate: true}, false},
		"an admin's, against the follower":  {ender{isAdmin: true, followerStands: true}, false},
		"the maker's, against the follower": {ender{isMaker: true, followerStands: true}, false},
	} {
		if got := c.counts(); got != c.want {
			t.Errorf("%s: counts = %v, want %v", name, got, c.want)
		}
	}
}
