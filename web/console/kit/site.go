package kit

import (
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"time"

	"chancery/feature"
	"chancery/feature/connect"
	"chancery/feature/healthcheck"
	"chancery/feature/request"
	"chancery/web/console/urls"
)

// Site is the console as a handler sees it: its settings, and the menu, texts and explainers of all handler sets.
type Site struct {
	PublicURL string
	Shell     Shell
	Dev       bool
	Features  feature.Set
	Describer request.Describer
	Log       *slog.Logger
	Now       func() time.Time
	Refresh   func() // notifies live pages of a change without waiting for the next poll

	Returns urls.ReturnPages

	pages     http.ServeMux // of [pageState]
	overlays  map[Overlay]string
	menu      []MenuItem
	unlisted  []MenuItem
	forms     []*Form                      // the forms that have a button on their parent page
	texts     map[string]map[string]string // by language and key
	reporters map[string]Reporter
	subjects  map[string]Subject
	setups    map[connect.Use]Setup
	homes     map[string]PolicyHome
	places    map[*healthcheck.Kind]Place

	comparePolicies     PolicyComparer
	describeProvisioner ProvisionerDescriber
}

// Add loads what a handler set contributes, so that a broken template stops the server from starting. It must not be called once requests
// are being served.
func (s *Site) Add(t Table) error {
	if s.texts == nil {
		s.texts = map[string]map[string]string{English: {}, Japanese: {}}
		s.reporters = map[string]Reporter{}
		s.overlays = map[Overlay]string{}
		s.subjects = map[string]Subject{}
		s.setups = map[connect.Use]Setup{}
		s.homes = map[string]PolicyHome{}
		s.places = map[*healthcheck.Kind]Place{}
	}

	if err := checkPlaces(t.Menu); err != nil {
		return err
	}

	s.addPages(t)
	if t.ComparePolicies != nil {
		s.comparePolicies = t.ComparePolicies
	}
	if t.DescribeProvisioner != nil {
		s.describeProvisioner = t.DescribeProvisioner
	}
	maps.Copy(s.reporters, t.Reporters)
	maps.Copy(s.subjects, t.Subjects)
	maps.Copy(s.setups, t.Setups)
	maps.Copy(s.homes, t.PolicyHomes)
	maps.Copy(s.places, t.Places)
	maps.Copy(s.texts[English], t.English)
	if t.Bundle == nil { // the handler set has no page of its own
		return nil
	}

	for _, b := range append([]*Bundle{t.Bundle}, t.Bundle.uses...) {
		loaded, err := b.load()
		if err != nil {
			return fmt.Errorf("loading the console's templates and texts: %w", err)
		}
		for lang, texts := range loaded.texts {
			maps.Copy(s.texts[lang], texts)
		}
	}

	return nil
}

// PolicyHome returns the PolicyHome that a handler set has declared for a kind of policy.
func (s *Site) PolicyHome(kind string) (PolicyHome, bool) {
	home, declared := s.homes[kind]
	return home, declared
}

// DescribeProvisioner returns what the pages of ACME say about a provisioner, or nothing if the console lacks those pages.
func (s *Site) DescribeProvisioner(name string, document []byte) Provisioner {
	if s.describeProvisioner == nil {
		return Provisioner{}
	}
	return s.describeProvisioner(s, name, document)
}

// PlaceOf returns the page that a handler set has named for a finding, or "" if none has.
func (s *Site) PlaceOf(f healthcheck.Finding) urls.Path {
	place, named := s.places[f.Kind]
	if !named {
		return ""
	}
	return place(f.Subject)
}

// Texts returns a copy of all texts of a language, by key.
func (s *Site) Texts(lang string) map[string]string { return maps.Clone(s.texts[lang]) }
