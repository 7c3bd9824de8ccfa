package health_test

import (
	"testing"

	"chancery/feature/healthcheck"
	"chancery/ops/backup"
	"chancery/ops/backup/sets"
	"chancery/ops/health"
	"chancery/test/kit/expect"
)

func TestRestoreIsPromisedOnlyFromEvidence(t *testing.T) {
	withSet := func(f *facts, sameDisk bool) {
		f.WantsSets = true
		f.Recipients[0].Daily, f.Recipients[0].NewestFile = true, f.Now
		f.Sets = []sets.State{{Name: "osaka", Set: "000001", Made: f.Now, Complete: f.Now, SameDisk: sameDisk}}
	}

	for name, c := range map[string]struct {
		change func(*facts)
		key    health.KeyBackup // of release
		ready  bool
	}{
		"external backups":         {func(*facts) {}, health.KeyRestorable, true},
		"a set elsewhere":          {func(f *facts) { withSet(f, false) }, health.KeyRestorable, true},
		"a set on the CA's disk":   {func(f *facts) { withSet(f, true) }, health.KeyManifestLocal, false},
		"no backup of a database":  {func(f *facts) { f.WantsSets = true }, health.KeyRestorable, false},
		"no backup HSM":            {func(f *facts) { f.Recipients = nil }, health.KeyNotWrapped, false},
		"not wrapped":              {func(f *facts) { f.Recipients[0].Missing = []string{"release"} }, health.KeyNotWrapped, false},
		"wrapped after a manifest": {func(f *facts) { f.Recipients[0].Wrapped.Index = 10 }, health.KeyInNoManifest, false},
		"a failed verification":    {func(f *facts) { f.Recipients[0].Failure = "no KEK" }, health.KeyFailsTest, false},
		"a token on the CA's disk": {func(f *facts) { f.Recipients[0].SameDisk = true }, health.KeyOnSameDisk, false},
		"unwrappable":              {func(f *facts) { f.LeftOut["release"] = "adopted" }, health.KeyUnwrappable, false},
		"the vendor's backup": {func(f *facts) {
			f.LeftOut["release"] = "adopted"
			f.VendorBackups = map[string]bool{"release": true}
		}, health.KeyWithVendor, true},
		"a root that waits for an offline HSM": {func(f *facts) {
			f.AwaitOfflineHSM = map[string]bool{"root": true}
		}, health.KeyRestorable, false},
		"a downloaded manifest": {func(f *facts) {
			withSet(f, true)
			f.Recipients[0].Downloaded = 9
		}, health.KeyRestorable, false},
		"a copied manifest": {func(f *facts) {
			withSet(f, true)
			f.Copies = []backup.CopyState{{Recipient: "far", Keys: map[string]bool{"release": true}}}
		}, health.KeyRestorable, false},
		"keys spread over two backup HSMs": {func(f *facts) {
			f.Recipients = append(f.Recipients, f.Recipients[0])
			f.Recipients[0].Missing, f.Recipients[1].Missing = []string{"release"}, []string{"root"}
		}, health.KeyRestorable, false},
		"a manifest that is still being searched for": {func(f *facts) {
			f.Recipients[0].Searching, f.Recipients[0].Manifest = true, health.Entry{}
		}, health.KeyInNoManifest, false},
	} {
		f := sound(day)
		c.change(f)
		r := f.report()

		expect.Equal(t, name+": the key's backup", r.Facts.BackupOf("release"), c.key)
		expect.Equal(t, name+": restorable", r.Status().Restorable, c.ready)
		expect.Equal(t, name+": whether the area is in order", r.State(healthcheck.Restore) == healthcheck.OK, c.ready)
	}
}

func TestDevelopmentModeNeitherWarnsNorPromisesARestore(t *testing.T) {
	f := sound(day)
	f.Dev = true
	f.LeftOut["release"] = "adopted"
	r := f.report()

	expect.Equal(t, "the area", r.State(healthcheck.Restore), healthcheck.OK)
	expect.Equal(t, "restorable", r.Status().Restorable, false)
}
