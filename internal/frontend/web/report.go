package web

import (
	"io"
	"net/http"
	"time"

	"github.com/pinfold/pinfold/internal/features/audit"
	"github.com/pinfold/pinfold/internal/storage/zipfile"
)

// report sends the page of a signed report, about one item or the whole archive.
func (s *Server) report(w http.ResponseWriter, r *http.Request) {
	page, err := s.API.Call(r.Context(), audit.GetReportPage, audit.ReportQuery{CID: r.URL.Query().Get("cid")})
	if err != nil {
		s.fail(w, r, err)
		return
	}
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'") // the page is one file, and has no script
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	if r.URL.Query().Has("save") {
		zipfile.Attach(w, "report-"+time.Now().Format(time.DateOnly)+".html")
	}
	_, _ = io.WriteString(w, page.HTML) // fails if the browser has left
}
