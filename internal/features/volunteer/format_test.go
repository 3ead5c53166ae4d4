package volunteer

import (
	"encoding/hex"
	"fmt"
	"slices"
	"testing"

	"github.com/pinfold/pinfold/internal/text/cbor"
)

// These are messages of format 1 for a list of ten units. If this fails, change the code.
func TestCheckInKeepsItsFormat(t *testing.T) {
	request, _ := hex.DecodeString("a5646c61636b4463610000646e616d656349646164726f6f7444015500006474696d650765636c61696d4463650200")
	answer, _ := hex.DecodeString("a1666e65656465644463640400")

	var r checkInRequest
	if err := cbor.Unmarshal(request, &r); err != nil {
		t.Fatal(err)
	}
	told, err := r.expand(10)
	got := fmt.Sprintf("%x %d %s %v %v", r.Root, told.time, told.nickname, slices.Collect(told.claim.all()), slices.Collect(told.have.all()))
	if want := "01550000 7 Ida [0 2 9] [0 9]"; err != nil || got != want {
		t.Errorf("the request says %q, %v; want %q", got, err, want)
	}

	needed, err := readAnswer(answer, 10)
	if got := slices.Collect(needed.all()); err != nil || !slices.Equal(got, []int{0, 8}) {
		t.Errorf("the answer says %v, %v", got, err)
	}
}
