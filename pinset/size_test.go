package pinset_test

import (
	"testing"

	"github.com/pinfold/pinfold/pinset"
)

func TestATypedSizeTakesADecimalComma(t *testing.T) {
	for text, want := range map[string]uint64{
		"1,5GB": 1.5e9, " 1,25 GB": 1.25e9, ",5GB": 5e8, "0,0005GB": 5e5, "1.5GB": 1.5e9, "1500": 1500,
	} {
		if got, err := pinset.ParseTypedSize(text); got != want || err != nil {
			t.Errorf("ParseTypedSize(%q) = %d, %v; want %d", text, got, err, want)
		}
	}

	for _, text := range []string{"1,500GB", "1,500", "1,000,000", "1,500.5GB", "1.500,5GB", "1,GB", "1,5,GB", "1,5XB"} {
		if got, err := pinset.ParseTypedSize(text); err == nil {
			t.Errorf("ParseTypedSize(%q) = %d; want a refusal", text, got)
		}
	}

	if got, err := pinset.ParseSize("1,500GB"); got != 1.5e12 || err != nil {
		t.Errorf("a stored 1,500GB is %d, %v; want 1500 GB", got, err)
	}
}
