package pdf

import (
	"fmt"
	"slices"
)

// actions are the action types that run something or load it from elsewhere (ISO 32000-1 Table 198).
var actions = map[name]bool{
	"JavaScript": true, "Launch": true, "SubmitForm": true, "ImportData": true,
	"Rendition": true, "Movie": true, "Sound": true, "RichMediaExecute": true,
}

// maxListed is how many findings a message names.
const maxListed = 20

// inspect reads every object, so that nothing is signed that cannot be read later, and lists active and external content,
// which could show others something the signer did not see. It must run before an update.
func (f *file) inspect() (active []string, err error) {
	note := func(num int, what string) {
		what = fmt.Sprintf("%s (object %d)", what, num)
		if len(active) < maxListed && !slices.Contains(active, what) {
			active = append(active, what)
		}
	}

	root, err := f.dictOf(f.root)
	if err != nil {
		return nil, err
	}

	first, err := f.resolve(root["OpenAction"]) // going to a page is what most documents do
	if d, ok := first.(dict); ok && d["S"] != name("GoTo") {
		note(f.root.num, "OpenAction")
	}
	if err != nil {
		return nil, err
	}

	return active, f.each(func(num int, o object) {
		if s, ok := o.(*stream); ok && (s.dict["F"] != nil || s.dict["Ref"] != nil) {
			note(num, "data from another file")
		}

		visit(o, "", "", func(_, key name, o object) {
			if r, ok := o.(ref); ok {
				f.referred = max(f.referred, r.num)
			}

			d, ok := o.(dict)
			s, _ := d["S"].(name)
			switch {
			case ok && d["Type"] != name("StructElem") && actions[s]:
				note(num, string(s))
			case ok && d["JS"] != nil:
				note(num, "JavaScript")
			case key == "AA" || key == "XFA":
				note(num, string(key))
			}
		})
	})
}
