package folder

import "testing"

func FuzzSegments(f *testing.F) {
	f.Add("0 256 ab 0123/000-ab\n256 1024 cd 0123/256-cd\n")
	f.Add("256 512 ab 0123/256-ab\n")

	f.Fuzz(func(t *testing.T, text string) {
		all, _ := parseSegments(text)
		end := uint64(0)
		for _, s := range all {
			if s.from != end || s.to <= s.from {
				t.Errorf("the segment %+v must begin at %d and must not be empty", s, end)
			}
			end = s.to
		}
	})
}
