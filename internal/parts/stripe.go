package parts

import "github.com/pinfold/pinfold/pinset"

// encodeStripe divides a data part into the shards of a stripe.
func encodeStripe(_ Part, raid pinset.Raid) ([]Part, error) {
	return nil, pinset.Invalid("this version of pinfold cannot make the erasure code %s", raid)
}
