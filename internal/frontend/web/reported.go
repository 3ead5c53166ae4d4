package web

import (
	"context"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/publish"
	"github.com/pinfold/pinfold/internal/features/volunteer"
)

// reportedCopies lists the volunteers of an item.
type reportedCopies struct {
	Listed []volunteer.ReportedCopy
	More   int
}

// volunteerSums says what the archive's volunteers report. It returns "" if there are none.
func (s *Server) volunteerSums(ctx context.Context) (string, error) {
	lists, err := s.API.Get(ctx, publish.List)
	if p := publish.Reported(lists); p != nil {
		return volunteer.DescribeSums(p.Volunteers), nil
	}
	return "", err
}

// reportedCopiesOf returns the volunteers of the item that has the given data.
func (s *Server) reportedCopiesOf(ctx context.Context, dataCID string) (reportedCopies, error) {
	data, err := cid.Decode(dataCID)
	if err != nil { // the path is not resolved yet
		return reportedCopies{}, nil
	}

	all, err := s.API.Call(ctx, volunteer.ListCopies, api.ByCID{CID: data})
	listed := all[:min(len(all), maxListed)]
	return reportedCopies{listed, len(all) - len(listed)}, err
}
