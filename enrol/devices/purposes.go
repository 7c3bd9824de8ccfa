package devices

import (
	"chancery/audit"
	"chancery/feature"
	"chancery/internal/refusal"
)

// envelopePurpose declares the keys that open SCEP requests.
func envelopePurpose() feature.Purpose {
	return feature.Purpose{
		ID: audit.PurposeEnvelope, Listed: 10, InForm: 7, ServesJobs: true,
		Algorithms: []string{"RSA-OAEP-2048", "RSA-OAEP-3072", "RSA-OAEP-4096"}, // not every device takes more than 2048 bits
		CannotRotate: func(key string) error {
			return refusal.New(refusal.BadProposal, "name",
				"key %s decrypts SCEP requests; generate another one, and name it as scep.key in its provisioners", key)
		},
	}
}
