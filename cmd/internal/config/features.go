package config

import (
	"fmt"

	"chancery/feature"
)

// FeaturesOn returns the features that the setting features turns on. Without the setting all are on, and with an empty list none is.
func (c *Config) FeaturesOn() (feature.Set, error) {
	if c.Features == nil {
		return feature.Set{}, nil
	}

	on, err := feature.Parse(*c.Features)
	if err != nil {
		return feature.Set{}, fmt.Errorf("features: %w", err)
	}
	return on, nil
}
