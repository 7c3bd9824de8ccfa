package device

import (
	"maps"
	"slices"

	"chancery/hsmstore/protocol/keyalg"
)

// Vendor returns what is documented about the profile's device.
func (p Profile) Vendor() Vendor { return VendorOf("", p.Manufacturer, p.Model) }

// Offered returns all algorithms whose keys the device can generate, or nil if its vendor does not list them.
func (v Vendor) Offered() []string {
	if v.Catalogue != nil {
		return slices.Sorted(maps.Keys(v.Catalogue.Algorithms))
	}
	return v.Algorithms
}

// Offers reports whether the device may be able to generate keys of exactly this algorithm. Unlike [Profile.Has], it tells RSA-3072 from
// its variants, such as RSA-3072-SHA384.
func (v Vendor) Offers(algorithm string) bool {
	if a, err := keyalg.ByName(algorithm); err == nil && a.Scheme == keyalg.SchemePKCS1 && v.DecryptsToSign {
		return false
	}
	return isListed(v.Offered(), algorithm)
}

// SignsWith reports whether the device may be able to use an algorithm with a key that it already has.
func (v Vendor) SignsWith(algorithm string) bool { return isListed(v.Algorithms, algorithm) }

// isListed reports whether a list has an algorithm. A missing list excludes nothing.
func isListed(list []string, algorithm string) bool {
	return list == nil || slices.Contains(list, algorithm)
}

// AlgorithmOf returns the name of the algorithm that a value of the catalogue's attribute stands for, or "" for any other value.
func (c *Catalogue) AlgorithmOf(value uint) string {
	for name, listed := range c.Algorithms {
		if listed == value {
			return name
		}
	}
	return ""
}
