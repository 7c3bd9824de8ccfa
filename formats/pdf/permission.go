package pdf

import "slices"

// permission returns what a signed field allows others to do: 1 nothing, 2 filling in forms, 3 annotations too, 0 if it says
// nothing (ISO 32000-1 Table 254; for locks ISO 32000-2 Table 236).
func (f *file) permission(one field) (int64, error) {
	lowest := int64(0)
	restrict := func(p int64) {
		if p >= 1 && p <= 3 && (lowest == 0 || p < lowest) {
			lowest = p
		}
	}

	lock, err := f.dictOf(one.dict["Lock"])
	if err != nil {
		return 0, err
	}
	if p, ok := lock["P"].(int64); ok {
		restrict(p)
	}

	err = f.transforms(one, func(method name, params dict) {
		if method == "DocMDP" {
			p, ok := params["P"].(int64)
			if !ok {
				p = 2
			}
			restrict(p)
		}
	})

	return lowest, err
}

// transforms calls do for each rule that a signature sets for later changes (§12.8.1, Table 253).
func (f *file) transforms(one field, do func(method name, params dict)) error {
	sig, err := f.dictOf(one.dict["V"])
	if err != nil {
		return err
	}
	rules, err := f.arrayOf(sig["Reference"])
	if err != nil {
		return err
	}

	for _, o := range rules {
		rule, err := f.dictOf(o)
		if err != nil {
			return err
		}
		params, err := f.dictOf(rule["TransformParams"])
		if err != nil {
			return err
		}

		method, _ := rule["TransformMethod"].(name)
		do(method, params)
	}

	return nil
}

// transform writes these rules: what the user certifies, and which fields the author wants locked by
// this signature (Table 233).
func (u *update) transform(d dict, w options) error {
	var rules array
	add := func(method name, params dict) {
		params["Type"], params["V"] = name("TransformParams"), name("1.2")
		rules = append(rules, dict{"Type": name("SigRef"), "TransformMethod": method, "TransformParams": params, "Data": u.file.root})
	}
	if w.certify != 0 {
		add("DocMDP", dict{"P": int64(w.certify)})
	}

	lock, err := u.file.dictOf(d["Lock"])
	if err != nil {
		return err
	}

	if lock != nil {
		params := dict{"Action": lock["Action"]}
		if fields, ok := lock["Fields"]; ok {
			params["Fields"] = fields
		}
		add("FieldMDP", params)
	}

	if rules != nil {
		w.dict["Reference"] = rules
	}

	return nil
}

// locks reports which fields a signature locks (Table 256).
func (f *file) locks(one field) (func(field string) bool, error) {
	type rule struct {
		action name
		fields []string
	}
	var rules []rule

	var inner error
	err := f.transforms(one, func(method name, params dict) {
		if method != "FieldMDP" {
			return
		}

		r := rule{}
		r.action, _ = params["Action"].(name)
		names, err := f.arrayOf(params["Fields"])
		if err != nil {
			inner = err
		}

		for _, o := range names {
			if t, ok := o.(text); ok {
				r.fields = append(r.fields, decodeText(t))
			}
		}

		rules = append(rules, r)
	})
	if err == nil {
		err = inner
	}

	return func(field string) bool {
		return slices.ContainsFunc(rules, func(r rule) bool {
			named := slices.Contains(r.fields, field)
			return r.action == "All" || r.action == "Include" && named || r.action == "Exclude" && !named
		})
	}, err
}
