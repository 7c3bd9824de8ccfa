package export

import "testing"

func TestSoftwareHSMsAreRecognized(t *testing.T) {
	for model, want := range map[string]bool{
		"SoftHSM project, SoftHSM v2": true,
		"Mozilla Foundation, NSS 3":   true,
		"Kryoptic Project, v1":        true,
		"IBM, Soft":                   true,
		"IBM, SW   TPM":               true,
		"IBM, EP11":                   false,
		"Microsoft, Azure Cloud HSM":  false,
		"Safenet, Inc., LunaSA 7.7":   false,
		"nCipher Corp. Ltd, softcard": false,
	} {
		if got := softwareHSM.MatchString(model); got != want {
			t.Errorf("%q is a software HSM: %v, want %v", model, got, want)
		}
	}
}
