package web

import (
	"context"
	"errors"
	"testing"
)

func TestQRCodeGivesNoRightToFolders(t *testing.T) {
	var l logins
	l.create(true)
	if link, ok := l.use(l.shared()); !ok || link.fromSocket {
		t.Errorf("link %+v, valid: %t", link, ok)
	}
}

func TestFirstPassStaysListedUnlessItSucceedsOrIsCancelled(t *testing.T) {
	var f firstPasses
	endless := func(ctx context.Context) error {
		<-ctx.Done()
		return ctx.Err()
	}

	<-f.start("/good", "", func(context.Context) error { return nil })
	<-f.start("/bad", "", func(context.Context) error { return errors.New("the disk is full") })
	long := f.start("/long", "", endless)
	if f.start("/long", "", endless) != nil {
		t.Error("a folder is read twice at the same time")
	}
	if all := f.list(); len(all) != 2 || all[0].Err == nil || all[1].Err != nil {
		t.Errorf("passes: %+v", all)
	}

	f.forget("/long")
	<-long
	<-f.start("/bad", "", func(context.Context) error { return nil })
	if all := f.list(); len(all) > 0 {
		t.Errorf("passes after a cancel and a second try: %+v", all)
	}
}
