package pdf

// visit calls do for each value below o, with the key that the outermost dictionary has it under and
// the key right above it.
func visit(o object, top, key name, do func(top, key name, o object)) {
	do(top, key, o)
	switch o := o.(type) {
	case array:
		for _, v := range o {
			visit(v, top, key, do)
		}
	case dict:
		for k, v := range o {
			if top == "" {
				visit(v, k, k, do)
			} else {
				visit(v, top, k, do)
			}
		}
	case *stream:
		visit(o.dict, top, key, do)
	}
}

// each reads all objects of the file.
func (f *file) each(do func(num int, o object)) error {
	for _, num := range f.used() {
		o, err := f.get(ref{num, f.generation(num)})
		if err != nil {
			return err
		}
		do(num, o)
	}
	return nil
}

func (f *file) generation(num int) int {
	if e := f.entry(num); e.kind == plain {
		return e.gen
	}
	return 0
}

// use is a place that refers to an object.
type use struct {
	from int  // the referring object; 0: the trailer
	key  name // in its outermost dictionary
}

// maxUses bounds the memory for uses. Objects that have more count as part of the content.
const maxUses = 1 << 20

// unclear is the key of a use that was not followed.
const unclear name = "?"

// uses determines what objects are for from the objects that refer to them. An indirect array has no keys, so references to
// the array count instead.
func (f *file) uses(of map[int]bool) (map[int][]use, error) {
	direct, err := f.references(of)
	if err != nil {
		return nil, err
	}

	arrays := map[int]bool{}
	for _, all := range direct {
		for _, u := range all {
			if u.key == "" {
				arrays[u.from] = true
			}
		}
	}

	if len(arrays) == 0 {
		return direct, nil
	}

	above, err := f.references(arrays)
	if err != nil {
		return nil, err
	}

	for num, all := range direct {
		var flat []use
		for _, u := range all {
			if u.key != "" {
				flat = append(flat, u)
				continue
			}

			for _, v := range above[u.from] {
				if v.key == "" || len(flat) > maxUses {
					v.key = unclear
				}
				flat = append(flat, use{u.from, v.key})
				if v.key == unclear {
					break
				}
			}
		}

		direct[num] = flat
	}

	return direct, nil
}

func (f *file) references(of map[int]bool) (map[int][]use, error) {
	found, total := map[int][]use{}, 0
	look := func(from int, o object) {
		visit(o, "", "", func(top, _ name, o object) {
			r, ok := o.(ref)
			if !ok || !of[r.num] {
				return
			}

			if total++; total > maxUses {
				top = unclear
			}
			if all := found[r.num]; len(all) == 0 || all[len(all)-1] != (use{from, top}) && all[len(all)-1].key != unclear {
				found[r.num] = append(all, use{from, top})
			}
		})
	}

	look(0, f.sections[0].trailer)
	return found, f.each(look)
}
