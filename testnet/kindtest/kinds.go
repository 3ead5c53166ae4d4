package kindtest

import (
	"context"
	"strings"
)

// Form says how the members keep data.
type Form string

const (
	Whole Form = "whole"
	Split Form = "split"
	Coded Form = "coded" // with the erasure code 2+1
)

// Way is a way in which data comes into a cluster.
type Way struct {
	Name string

	Fetched  bool // the members fetch the data from a stranger
	CanLack  bool // the data can have holes
	HasPath  bool // the address of the data has a path
	NoOption bool // nobody can ask for a form, so the data is split only if it is too large, and never coded
	Token    bool // the author is a token with a quota

	handIn func(d *Data, ctx context.Context, a Author) error
}

// ways has a row for each way. Some also make a type of pin that no other way has.
var ways = []Way{
	{Name: "added", handIn: (*Data).add},
	{Name: "CID", handIn: (*Data).pinCID, Fetched: true, CanLack: true},
	{Name: "path", handIn: (*Data).pinPaths, Fetched: true, CanLack: true, HasPath: true},
	{Name: "row", handIn: (*Data).pinAliases, Fetched: true, CanLack: true, HasPath: true},
	{Name: "list", handIn: (*Data).addList, Fetched: true, CanLack: true, HasPath: true, NoOption: true},
	{Name: "CAR", handIn: (*Data).importCAR, CanLack: true},
	{Name: "followed", handIn: (*Data).follow},
	{Name: "token", handIn: (*Data).request, Fetched: true, CanLack: true, NoOption: true, Token: true},
}

// Kind is a kind of data.
type Kind struct {
	Way   *Way
	Form  Form
	Holes bool
}

// All returns all kinds, always in the same order.
func All() (kinds []Kind) {
	for i := range ways {
		way := &ways[i]
		for _, form := range []Form{Whole, Split, Coded} {
			if form == Coded && way.NoOption {
				continue
			}
			kinds = append(kinds, Kind{Way: way, Form: form})
			if way.CanLack {
				kinds = append(kinds, Kind{Way: way, Form: form, Holes: true})
			}
		}
	}
	return kinds
}

// Values returns the way, the form, and "complete" or "holes".
func (k Kind) Values() []string {
	if k.Holes {
		return []string{k.Way.Name, string(k.Form), "holes"}
	}
	return []string{k.Way.Name, string(k.Form), "complete"}
}

func (k Kind) String() string { return strings.Join(k.Values(), "-") }

// IsRescue reports whether a member pins the data without having it.
func (k Kind) IsRescue() bool { return k.Way.Fetched && !k.Way.Token }

// SplitsBySize reports whether only its size makes pinfold split the data.
func (k Kind) SplitsBySize() bool { return k.Form == Split && k.Way.NoOption }
