package e2e

import (
	"fmt"
	"strings"
	"testing"

	"chancery/test/kit/site"
)

// listing returns the policy of a provisioner that lists devices one by one.
func listing(root string, first, count int) string {
	var serials []string
	for i := range count {
		serials = append(serials, fmt.Sprintf(`"C02XK1J%05d"`, first+i))
	}
	return fmt.Sprintf(`{"profile": "attested-device", "attestation": {"roots": {"apple": %q}, "devices": [%s]}}`,
		root, strings.Join(serials, ",\n    "))
}

func TestAFleetIsListedOneByOne(t *testing.T) {
	t.Parallel()
	s := site.New(t)
	s.Start()
	root := s.Read("root.pem")
	plan := func(code int, policy string) string {
		dir := t.TempDir()
		write(t, dir, "provisioners/fleet.json", []byte(policy))
		return s.Command(code, "apply", "-f", dir, "--plan")
	}

	s.PutInForce(map[string]string{"provisioners/fleet": listing(root, 0, 8000)})
	s.Stop()
	s.Start()
	s.AuditVerify()

	want := `~ provisioner fleet
    attestation.devices: "C02XK1J00000" (gone)
    attestation.devices: "C02XK1J08000" (new)
`
	if got := plan(0, listing(root, 1, 8000)); got != want {
		t.Errorf("the plan for one other device is\n%.500s\nwant\n%s", got, want)
	}

	for _, count := range []int{9000, 30_000} {
		if got, want := plan(1, listing(root, 0, count)), "divide a long list among several policies"; !strings.Contains(got, want) {
			t.Errorf("%d devices are refused with %q, want %q", count, got[max(0, len(got)-300):], want)
		}
	}
}
