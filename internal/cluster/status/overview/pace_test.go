package overview

import (
	"testing"
	"time"
)

func TestTimeLeftFollowsTheQueues(t *testing.T) {
	for _, row := range []struct {
		name   string
		queued []int // one number every ten seconds
		want   time.Duration
	}{
		{"nothing is done yet", []int{0, 1000, 1000}, 0},
		{"too few are done", []int{0, 1000, 995}, 0},
		{"a steady pace", []int{0, 1000, 900, 800}, 80 * time.Second},
		{"new work does not count as negative progress", []int{0, 1000, 900, 2000}, 400 * time.Second},
		{"an idle time before does not count", []int{0, 0, 0, 0, 1000, 900}, 90 * time.Second},
		{"all is done", []int{0, 1000, 0}, 0},
	} {
		var p pace
		began := time.Now()
		for i, queued := range row.queued {
			p.observe(began.Add(time.Duration(i)*10*time.Second), queued)
		}
		if got := p.left(); got != row.want {
			t.Errorf("%s: left = %v, want %v", row.name, got, row.want)
		}
	}
}
