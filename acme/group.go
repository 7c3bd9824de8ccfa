package acme

import (
	"fmt"

	"chancery/ca/san"
)

// Group holds the rights of the accounts that were created with one of its external account keys.
type Group struct {
	// Names narrows the names for the group's accounts. The provisioner's names apply as well.
	Names Names `json:"names,omitzero"`

	// Preapproved lists names that need no challenge: domains with their subdomains, and networks.
	Preapproved []string `json:"preapproved,omitzero"`

	// Devices narrows the attested devices that the group's accounts may order. If the list is empty, they may order all devices of
	// the provisioner.
	Devices Devices `json:"devices,omitzero"`
}

func (g Group) limitsDevices() bool { return len(g.Devices) > 0 }

func (g Group) limitsHosts() bool { return g.Names.limitsHosts() || len(g.Preapproved) > 0 }

// checkGroups validates the groups of a provisioner.
func (p *Provisioner) checkGroups() error {
	for name, g := range p.Groups {
		if !provisionerName.MatchString(name) {
			return fmt.Errorf("groups: a name must be 1 to 32 characters from a-z, 0-9 and -; got %s", quote(name))
		}
		if err := g.Names.Check(); err != nil {
			return fmt.Errorf("group %s: %w", name, err)
		}

		if err := (Names{Permit: g.Preapproved}).Check(); err != nil {
			return fmt.Errorf("group %s: preapproved: %w", name, err)
		}
		if err := g.Devices.check("devices"); err != nil {
			return fmt.Errorf("group %s: %w", name, err)
		}
	}

	return nil
}

// permits reports whether an account may order a name. An account whose group has been removed may order none, because the group's limits
// are gone too.
func (p *Provisioner) permits(a Account, n san.Name) bool {
	g, ok := p.Groups[a.Group]
	if !ok && a.Group != "" {
		return false
	}
	if p.Closed {
		return false
	}
	if n.Kind == san.Device {
		return p.permitsDevice(g, n.Value)
	}
	if p.Attestation != nil { // the provisioner certifies only devices
		return false
	}
	return p.Names.permits(n) && g.Names.permits(n) && p.reservedFor(a, n) == ""
}

// preapproved reports whether an account needs no challenge for a name.
func (p *Provisioner) preapproved(a Account, n san.Name) bool {
	// An empty Permit allows every name, so an empty list must not reach the last line.
	list := p.Groups[a.Group].Preapproved
	if a.Group == "" || len(list) == 0 {
		return false
	}
	return p.permits(a, n) && Names{Permit: list}.permits(n)
}
