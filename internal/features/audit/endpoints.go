package audit

import (
	"context"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// The endpoints of this package.
var (
	Get = api.Endpoint[Query, Audit]{Method: "GET", Path: "/audit", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "Compare what the members reported earlier with what they report now."}
	GetReceipt = api.Endpoint[api.ByCID, SignedReceipt]{Method: "GET", Path: "/allocations/{cid}/receipt", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "Return a signed document that proves which members hold a CID. For a split item, it is an audit report. Its format is described in docs/protocol.md."}
	GetReport = api.Endpoint[ReportQuery, SignedReceipt]{Method: "GET", Path: "/audit/report", Scope: pinset.ScopeRead,
		Doc: "Ask all members, and return a signed audit report: who holds what, when they last read it, what was repaired, and how many members may be lost."}
	GetReportPage = api.Endpoint[ReportQuery, ReportPage]{Method: "GET", Path: "/audit/report/page", Scope: pinset.ScopeRead,
		Doc: "Return an audit report as a web page for printing."}
	VerifyReceipt = api.Endpoint[VerifyQuery, ReceiptCheck]{Method: "POST", Path: "/receipts/verify", Scope: pinset.ScopeRead, ForOwners: true, BeforePinset: true,
		Doc: "Check a receipt or an audit report, and whether the steward has signed its list of members. Without that signature, compare the list with the one that this computer knows."}
)

// Query contains the parameters of Get.
type Query struct {
	Since      time.Duration `query:"since" default:"720h"` // how far to look back, such as 720h
	Challenges int           `query:"challenge" max:"1000"` // how many random pins to test by requesting blocks from the members that report them, from 0 to 1000
}

// ReportQuery contains the parameters of GetReport and GetReportPage.
type ReportQuery struct {
	CID string `query:"cid"` // the item; without it, the report is about the whole cluster
}

// VerifyQuery contains the parameters of VerifyReceipt.
type VerifyQuery struct {
	Steward peer.ID       `query:"steward"` // peer ID of the steward who must have signed the members; by default, this peer's steward
	Receipt SignedReceipt `body:"json"`
}

// ReportPage is a report for people.
type ReportPage struct {
	HTML string `json:"html"` // a complete page, which passes its check only if it is saved unchanged
}

// service contains the methods of Auditor that the endpoints use.
type service interface {
	Audit(ctx context.Context, maxAge time.Duration, challenges int) (Audit, error)
	Receipt(ctx context.Context, c cid.Cid) (SignedReceipt, error)
	Report(ctx context.Context, c cid.Cid) (SignedReceipt, error)
	VerifyReceipt(doc SignedReceipt, steward peer.ID) (ReceiptCheck, error)
}

// Routes returns the endpoints of this package with their handlers.
func Routes(s service) []api.Route {
	h := handlers{s}
	return []api.Route{api.Handle(Get, h.audit), api.Handle(GetReceipt, h.receipt), api.Handle(GetReport, h.report), api.Handle(GetReportPage, h.reportPage),
		api.Handle(VerifyReceipt, func(_ context.Context, q VerifyQuery) (ReceiptCheck, error) {
			return s.VerifyReceipt(q.Receipt, q.Steward)
		})}
}

type handlers struct{ service }

func (h handlers) audit(ctx context.Context, q Query) (Audit, error) {
	out, err := h.Audit(ctx, q.Since, q.Challenges)
	if owner, only := api.CallerOf(ctx).Bound(); only {
		out.Lost = slices.DeleteFunc(out.Lost, func(l LostPromise) bool { return l.Owner != owner })
		out.Tests = nil // remove this list, because it can contain pins of other owners
	}
	return out, err
}

func (h handlers) receipt(ctx context.Context, in api.ByCID) (SignedReceipt, error) {
	doc, err := h.Receipt(ctx, in.CID)
	if owner, only := api.CallerOf(ctx).Bound(); only {
		// The signature covers the pins of all owners, so the pins of other owners cannot be
		// removed from the receipt.
		if slices.ContainsFunc(doc.Claims.Pins, func(p ReceiptPin) bool { return p.Owner != owner }) {
			return doc, pinset.Errorf(pinset.KindForbidden, "the receipt of %s would also show items of other owners than %q", in.CID, owner)
		}
	}
	return doc, err
}

func (h handlers) report(ctx context.Context, q ReportQuery) (SignedReceipt, error) {
	if q.CID == "" {
		return h.Report(ctx, cid.Undef)
	}
	k, err := pinset.ParseRoot(q.CID)
	if err != nil {
		return SignedReceipt{}, pinset.Wrap(pinset.KindInvalid, err, "read the parameter cid")
	}
	return h.Report(ctx, k)
}

func (h handlers) reportPage(ctx context.Context, q ReportQuery) (ReportPage, error) {
	doc, err := h.report(ctx, q)
	if err != nil {
		return ReportPage{}, err
	}
	page, err := Page(doc)
	return ReportPage{HTML: string(page)}, err
}
