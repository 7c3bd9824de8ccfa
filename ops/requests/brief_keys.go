package requests

import (
	"chancery/admin"
	"chancery/audit"
	"chancery/feature/request"
	"chancery/internal/phrase"
	"chancery/ops/keys"
)

// This file says in words what the requests about keys would do. Whom they affect on one server is told by [keys.Service.Impact].

// keysCalled names the keys of the purposes that people and programs use by their roles.
var keysCalled = map[string]phrase.Form{
	audit.PurposeSealing.String():  phrase.Form("the encryption key %s"),
	audit.PurposeCode.String():     phrase.Form("the code-signing key %s"),
	audit.PurposeDocument.String(): phrase.Form("the document-signing key %s"),
	audit.PurposeOpenPGP.String():  phrase.Form("the OpenPGP key %s"),
}

func keyCalled(name, purpose string) phrase.Phrase {
	if form, known := keysCalled[purpose]; known {
		return phrase.Of(form, name)
	}
	return phrase.Of("the key %s with the purpose %s", name, purpose)
}

func generationBrief(p admin.KeyParameters) request.Brief {
	where := phrase.Of("It is generated in the HSMs, and never leaves them in clear.")
	if len(p.Members) > 0 {
		where = phrase.Of("It exists only on %s, and no backup token gets it.", phrase.List(p.Members))
	}

	b := request.Wishes(phrase.Of("create %s", keyCalled(p.Name, p.Purpose)), where)
	if _, usedByRoles := keysCalled[p.Purpose]; usedByRoles {
		b.Consequences = append(b.Consequences, phrase.Of("Unless a policy names who may use it, roles alone decide."))
	}
	return b
}

func keyAdoptionBrief(p admin.AdoptParameters) request.Brief {
	return request.Wishes(phrase.Of("adopt a key that is on the HSM %s, as %s", p.Member, keyCalled(p.Name, p.Purpose)),
		phrase.Of("The key was not generated here, so the audit log cannot say what it has done before."))
}

func importBrief(p admin.ImportParameters) request.Brief {
	return request.Wishes(phrase.Of("import %s", keyCalled(p.Name, p.Purpose)),
		phrase.Of("The key was not generated here, so the audit log cannot say what it has done before."))
}

func exportBrief(p admin.ExportParameters) request.Brief {
	return request.ForGood(phrase.Of("export the key %s from the HSMs", p.Name),
		phrase.Of("The recipient gets a copy of the key, and it goes on working here."))
}

func repairBrief(p admin.RepairParameters) request.Brief {
	return request.Wishes(phrase.Of("repair the copy of the key %s on the HSM %s", p.Name, p.Member),
		phrase.Of("That HSM gets a new copy from another one. The key itself does not change."))
}

func destructionBrief(p admin.DestroyParameters) request.Brief {
	return request.ForGood(phrase.Of("destroy the key %s", p.Name),
		phrase.Of("Its copies on all HSMs are deleted. Existing backups still contain it."))
}

func keyRotationBrief(p keys.Rotation) request.Brief {
	if p.Wish.Retire > 0 {
		return request.Wishes(RetirementWish(p.Name, p.Wish.Retire), phrase.Of("Later versions go on working."))
	}
	return request.Wishes(rotationWish(p.Name, p.Wish), phrase.Of("Programs go on using the key by the same name."))
}

// RetirementWish is the wish of a rotation, or of a change of policy, that retires versions of a key.
func RetirementWish(key string, last int) phrase.Phrase {
	return phrase.Of("retire the versions of the key %s up to version %s", key, last)
}

func rotationWish(key string, w keys.Wish) phrase.Phrase {
	schedules := w.EveryDays != nil && *w.EveryDays > 0
	endsSchedule := w.EveryDays != nil && !schedules

	switch {
	case schedules && w.Now:
		return phrase.Of("rotate the key %s now, and then on a %s-day schedule", key, *w.EveryDays)
	case schedules:
		return phrase.Of("rotate the key %s on a %s-day schedule", key, *w.EveryDays)
	case endsSchedule && w.Now:
		return phrase.Of("rotate the key %s now, and end its schedule", key)
	case endsSchedule:
		return phrase.Of("end the rotation schedule of the key %s", key)
	case w.Now:
		return phrase.Of("rotate the key %s now", key)
	}
	return phrase.Of("prepare future versions of the key %s", key)
}
