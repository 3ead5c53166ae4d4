package daemon

import "testing"

func TestComponentsNeedDifferentNames(t *testing.T) {
	components := []component{{name: "network"}, {name: "announcements"}}
	if err := checkNames(components); err != nil {
		t.Errorf("different names: %v", err)
	}
	if checkNames(append(components, component{name: "announcements"})) == nil {
		t.Error("the same name twice is no error")
	}
}
