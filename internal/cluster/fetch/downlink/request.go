package downlink

import (
	"bufio"
	"context"
	"errors"
	"io"
	"iter"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/fetch/lines"
	"github.com/pinfold/pinfold/internal/cluster/fetch/swarm"
	"github.com/pinfold/pinfold/internal/cluster/fetch/uplink"
	"github.com/pinfold/pinfold/pinset"
)

var errWrongName = errors.New("the member has named somebody whom it may not name")

// request sends a request, and passes its answers on.
func (d *Downlink) request(ctx context.Context, j *job, r *swarm.Request) {
	err := d.receive(ctx, j, r)
	if err != nil && ctx.Err() == nil {
		d.Log.Debug("cannot get blocks from a member", "cid", j.root, "peer", r.To, "err", err)
	}

	d.step(func(s *swarm.Scheduler, now time.Time) {
		if err != nil && ctx.Err() == nil {
			j.cause = err
		}
		s.End(now, r)
		d.cancels[r]()
		delete(d.cancels, r)
	})
}

func (d *Downlink) receive(ctx context.Context, j *job, r *swarm.Request) error {
	next, stop := iter.Pull2(d.ask(ctx, j, r))
	defer stop()
	in := &frames{Downlink: d, ctx: ctx, request: r, next: next}
	read := in.whole
	if j.MaxBlocks != 1 {
		parts := bufio.NewReaderSize(in, 4<<10)
		read = func() (uplink.Part, error) { return uplink.ReadPart(parts) }
	}

	for _, w := range r.Wants {
		part, err := read()
		if err != nil {
			return err
		}

		isRight := part.IsFound && j.wanted(w).Accepts(part.Data)
		if isRight && len(r.Reach) > 0 { // before the disk, which must not delay the others
			d.Arrivals.Add(w.CID, part.Data)
		}
		isWanted := false
		d.step(func(s *swarm.Scheduler, now time.Time) {
			switch {
			case isRight:
				isWanted = s.Received(now, r)
			case part.Named == "":
				s.Lacks(now, r)
			case !s.Named(now, r, part.Named):
				err = errWrongName
			}
		})
		if err != nil {
			return err
		}
		if isWanted {
			in.hold(func() { j.done(w, part.Data, nil) })
		}
	}
	return nil
}

func (j *job) wanted(w *swarm.Want) uplink.Wanted {
	if r, isRead := w.Data.(*read); isRead {
		return r.Wanted
	}
	return uplink.Wanted{CID: w.CID, Kind: j.kind}
}

func (d *Downlink) ask(ctx context.Context, j *job, r *swarm.Request) iter.Seq2[[]byte, error] {
	args := uplink.BlocksArgs{Root: j.root, Reach: r.Reach, IsNamed: r.IsNamed}
	for _, w := range r.Wants {
		args.CIDs = append(args.CIDs, w.CID)
		if span := j.wanted(w).Span; span != (uplink.Span{}) {
			args.Spans = append(args.Spans, span)
		}
	}
	if j.MaxBlocks != 1 {
		return d.Members.AskStream(ctx, r.To, uplink.BlocksRequest, args)
	}

	one := uplink.BlockArgs{Item: ask.Item{CID: args.CIDs[0]}, Root: j.root}
	if len(args.Spans) > 0 {
		one.Span = &args.Spans[0]
	}
	return d.Members.AskStream(ctx, r.To, j.kind, one)
}

// frames reads the frames of an answer as one stream.
type frames struct {
	*Downlink
	ctx     context.Context
	request *swarm.Request
	next    func() ([]byte, error, bool)
	rest    []byte
}

func (f *frames) Read(p []byte) (int, error) {
	if len(f.rest) == 0 {
		if err := f.fill(); err != nil {
			return 0, err
		}
	}
	n := copy(p, f.rest)
	f.rest = f.rest[n:]
	return n, nil
}

func (f *frames) fill() (err error) {
	var ok bool
	switch f.rest, err, ok = f.next(); {
	case !ok:
		return io.EOF
	case err != nil:
		return err
	case len(f.rest) == 0:
		return uplink.ErrRefused
	}

	f.step(func(s *swarm.Scheduler, now time.Time) { s.Progress(now, f.request, len(f.rest)) })
	if f.request.Job.Shares {
		f.Arrivals.Progress()
	}
	f.hold(func() { err = f.Limits.Wait(f.ctx, len(f.rest), f.request.Job.Class == lines.Stranger) })
	return err
}

// whole reads the answer to a request for one block.
func (f *frames) whole() (uplink.Part, error) {
	data, err := io.ReadAll(io.LimitReader(f, pinset.MaxSentBlock+1))
	if f.request.Job.Data.(*job).kind == uplink.PublicBlockRequest {
		err = f.noteRefusal(f.request.To, err)
	}
	return uplink.Part{Data: data, IsFound: true}, err
}

// hold does something for which the member cannot be blamed.
func (f *frames) hold(do func()) {
	set := func(isHeld bool) {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.scheduler.Hold(time.Now(), f.request, isHeld)
	}
	set(true)
	defer set(false)
	do()
}
