package config

import (
	"errors"
	"fmt"

	"chancery/feature"
	"chancery/internal/yamlfile"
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

// checkFeaturesAreAList explains the most likely slip, "features: acme, signing". Decoding the file reports all others.
func checkFeaturesAreAList(raw []byte) error {
	var top map[string]any
	readable := yamlfile.Decode(raw, &top) == nil
	if text, isText := top["features"].(string); readable && isText && text != "" {
		return errors.New("features is a list, so it needs brackets; write it like features: [acme, signing]")
	}
	return nil
}
