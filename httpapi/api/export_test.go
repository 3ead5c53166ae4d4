package api

import "github.com/pinfold/pinfold/pinset"

// PlainObject returns the value that encoding/json turns into the JSON of a pin.
func (p Pin) PlainObject() pinset.PinObject { return p.object() }
