package server

import (
	"context"

	"chancery/acme"
	"chancery/dbstore/tables"
	"chancery/enrol/devices"
	"chancery/feature"
	"chancery/kms"
	"chancery/web"
	"chancery/web/console"
	"chancery/web/console/wiring"
)

// servedFeature is a feature in a serving CA: what it declares itself, and its adapters.
type servedFeature struct {
	feature.Running

	// handlers returns its parts of the REST API and of the console. It is called when the approvals service and all features exist.
	handlers func(*wiring.Services) ([]web.Handlers, []console.Handlers)
}

// buildFeatures builds every feature. One may use the services of those before it.
//
// A feature that is off is built too, since its data is still backed up, and what it has issued can still be revoked. Building starts
// nothing: the HTTP server and the console refuse its routes, and its background work is not run.
func (s *servingCA) buildFeatures(ctx context.Context) error {
	builders := []func(context.Context) (servedFeature, error){
		s.buildACME,
		s.buildSigning,
		s.buildEncryption,
		s.buildDevices,
		s.buildSSH,
		s.buildVault,
	}

	for _, build := range builders {
		built, err := build(ctx)
		if err != nil {
			return err
		}
		s.features = append(s.features, built)
	}
	return nil
}

// StoredFeatures binds the features to a database, for the commands that work without a server. The setting features has no say here.
func StoredFeatures(db *tables.Store) []feature.Stored { return storedFeatures(db, otherKindsIn(db)) }

func storedFeatures(db *tables.Store, others *otherKinds) []feature.Stored {
	return []feature.Stored{
		acme.Stored(db.ACME()),
		kms.Stored(db.Encryption()),
		devices.Stored(db.Invitations()),
		storedSSH(db, others),
	}
}

// allFeatures returns the implementations of all features, including disabled features.
func (s *servingCA) allFeatures() (all []feature.Running) {
	for _, f := range s.features {
		all = append(all, f.Running)
	}
	return all
}

// featuresOn returns the implementations of the enabled features.
func (s *servingCA) featuresOn() (on []feature.Running) {
	for _, f := range s.features {
		if s.on.Has(f.Name) {
			on = append(on, f.Running)
		}
	}
	return on
}

// featureHandlers returns the features' parts of the HTTP server and of the console.
func (s *servingCA) featureHandlers(shared *wiring.Services) (api []web.Handlers, pages []console.Handlers) {
	for _, f := range s.features {
		ownAPI, ownPages := f.handlers(shared)
		for _, route := range f.Routes {
			ownAPI = append(ownAPI, &web.Mount{Prefix: route.Prefix, Handler: route.Handler, Plain: route.Plain})
		}

		for _, handlers := range ownAPI {
			api = append(api, web.Of(f.Name, handlers))
		}
		pages = append(pages, ownPages...)
	}

	return api, pages
}
