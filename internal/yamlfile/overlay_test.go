package yamlfile_test

import (
	"testing"

	"chancery/internal/yamlfile"
)

func TestOverlayMergesMapsAndReplacesTheRest(t *testing.T) {
	base := map[string]any{"a": map[string]any{"x": 1, "y": []any{1, 2}}, "b": "old"}
	got := yamlfile.Merge(base, map[string]any{"a": map[string]any{"y": []any{3}, "z": 4}, "b": "new"})
	a := got["a"].(map[string]any)
	if a["x"] != 1 || len(a["y"].([]any)) != 1 || a["z"] != 4 || got["b"] != "new" {
		t.Errorf("Merge = %v, want a.x = 1, one item in a.y, a.z = 4 and b = new", got)
	}
	if base["b"] != "old" {
		t.Error("the base was changed")
	}
}
