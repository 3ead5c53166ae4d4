package pinset

import (
	"crypto/sha256"
	"fmt"

	"github.com/pinfold/pinfold/internal/text/cbor"
)

// An older program refuses a line of an export that has a field which it does not know, but it skips unknown
// records. So the fields "disk" and "drop" travel as records. The state never has these.
const exportedRoles RecordKind[map[string]roleRecord] = "roles"

var exportedRoleFields = []string{diskField, dropField}

func rolesID(p Pin) string { return fmt.Sprintf("%.16x", sha256.Sum256([]byte(p.Key()))) }

// ExportRoles adds a pin's fields "disk" and "drop" to the records of an export.
func ExportRoles(records map[string][]byte, p Pin) error {
	var roles map[string]roleRecord
	for _, field := range exportedRoleFields {
		var r roleRecord
		if raw, exists := p.extra[field]; !exists || cbor.Unmarshal(raw, &r) != nil {
			continue
		}
		if roles == nil {
			roles = map[string]roleRecord{}
		}
		roles[field] = r // also if it names another CID; see IsEditOfDisk
	}
	if roles == nil {
		return nil
	}

	op, err := exportedRoles.Set(rolesID(p), roles)
	records[op.Key] = op.Value
	return err
}

// WithExportedRoles is the inverse of ExportRoles, for the pin of a line of that export.
func (p Pin) WithExportedRoles(records map[string][]byte) Pin {
	var roles map[string]roleRecord
	if len(records) == 0 || cbor.Unmarshal(records[exportedRoles.Key(rolesID(p))], &roles) != nil {
		return p
	}
	for _, field := range exportedRoleFields {
		if r, exists := roles[field]; exists {
			raw, _ := cbor.Marshal(r) // cannot fail for bytes and numbers
			p.extra = withField(p.extra, field, raw)
		}
	}
	return p
}
