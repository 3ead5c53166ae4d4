package httpapi

import (
	"context"
	"iter"

	"github.com/pinfold/pinfold/internal/features/lists"
)

// fakeLists has no lists.
type fakeLists struct{}

func (fakeLists) Lists(context.Context) ([]lists.List, error) { return []lists.List{}, nil }

func (fakeLists) Add(context.Context, lists.AddRequest) iter.Seq2[lists.Tally, error] {
	return func(yield func(lists.Tally, error) bool) { yield(lists.Tally{}, nil) }
}

func (fakeLists) Show(context.Context, lists.ShowQuery) iter.Seq2[lists.Row, error] {
	return func(yield func(lists.Row, error) bool) { yield(lists.Row{}, nil) }
}

func (fakeLists) Links(context.Context, lists.LinksQuery) iter.Seq2[lists.Link, error] {
	return func(yield func(lists.Link, error) bool) { yield(lists.Link{}, nil) }
}

func (fakeLists) Remove(context.Context, lists.RemoveQuery) (lists.RemovedList, error) {
	return lists.RemovedList{}, nil
}
