package requests

import (
	"chancery/admin"
	"chancery/feature/request"
	"chancery/hsmstore"
	"chancery/internal/phrase"
)

// This file says in words what the requests about HSMs, backups and disasters would do.

func joiningBrief(p admin.MemberParameters) request.Brief {
	switch hsmstore.Role(p.Role) {
	case hsmstore.RoleAll:
		return request.Wishes(phrase.Of("add the HSM %s", p.Name),
			phrase.Of("It gets a copy of each key that is not kept to other HSMs. Anyone with its PIN can use these keys."))
	case hsmstore.RoleOffline:
		return request.Wishes(phrase.Of("add the offline HSM %s", p.Name),
			phrase.Of("It holds only the keys that are created on it, and signs only while it is activated."))
	}
	return request.Wishes(phrase.Of("add the HSM %s", p.Name),
		phrase.Of("It holds only keys for its role, %s. Anyone with its PIN can use them.", p.Role))
}

func leavingBrief(p admin.RemoveParameters) request.Brief {
	return request.ForGood(phrase.Of("remove the HSM %s", p.Name),
		phrase.Of("The CA no longer uses it. The keys stay on it, until somebody wipes it with the vendor’s tools."))
}

func splitBrief(p admin.SplitParameters) request.Brief {
	return request.Wishes(phrase.Of("split the SO PIN of the HSM %s among the officers", p.Member),
		phrase.Of("The present SO PIN stops working. To create or copy a key there, %s officers must then give their shares.", p.Threshold))
}

func designationBrief(p admin.RecipientParameters) request.Brief {
	return request.Wishes(phrase.Of("send backups to the backup token %s", p.Name),
		phrase.Of("Anyone with that token, its PINs and a backup can restore the keys of this CA."))
}

func dismissalBrief(p admin.RecipientParameters) request.Brief {
	return request.Wishes(phrase.Of("stop sending backups to the backup token %s", p.Name),
		phrase.Of("It gets no new keys. The backups that were made for it can still be restored."))
}

func backupBrief(p admin.BackupParameters) request.Brief {
	return request.Wishes(phrase.Of("back up keys to the backup token %s", p.Recipient),
		phrase.Of("Anyone with that token, its PINs and a backup can restore the keys of this CA."))
}

func retirementBrief(admin.RetireParameters) request.Brief {
	return request.ForGood(phrase.Of("retire this cluster"), phrase.Of("Nothing is signed here any more: no certificate, CRL or file."))
}

func restoreBrief(p admin.RestoreParameters) request.Brief {
	return request.ForGood(phrase.Of("restore %s from the backup of %s", countKeys(p.Keys), p.Made),
		phrase.Of("A new audit log begins. Two installations can sign with these keys, unless the old one is gone or retired."))
}

func replacementBrief(p admin.ReplaceParameters) request.Brief {
	var lost []string
	for _, m := range p.Lost {
		lost = append(lost, m.Name)
	}

	return request.ForGood(phrase.Of("put the backup token %s in the place of the lost HSMs %s", p.Recipient, phrase.List(lost)),
		phrase.Of("The CA continues with %s from that token. All other keys are lost.", countKeys(p.Keys)))
}

func recoveryBrief(p admin.RecoverParameters) request.Brief {
	return request.ForGood(phrase.Of("continue the audit log from an older database"),
		phrase.Of("Entries that are given up: %s. Certificates that are revoked because their entries are lost: %s.",
			int(p.Known-min(p.Known, p.Common)), p.Serials))
}

func countKeys(n int) phrase.Phrase { return phrase.Count(n, "%s key", "%s keys") }
