package requests

import (
	"chancery/admin"
	"chancery/feature"
	"chancery/feature/connect"
	"chancery/feature/request"
	"chancery/hsmstore"
	"chancery/ops/keys"
)

// Connect declares [admin.ConnectProgram] with the uses of some features. Package ops/setup handles it.
func Connect(features feature.List) request.Request[connect.Parameters] {
	offers := features.Offers()
	purposes := keys.Purposes(features)

	acts := func(p connect.Parameters) ([]string, error) {
		offer, err := offers.Find(p.Use)
		if err != nil {
			return nil, err
		}
		return connectActs(purposes, offer, p)
	}
	brief := func(p connect.Parameters) request.Brief {
		offer, err := offers.Find(p.Use)
		if err != nil {
			return request.Brief{}
		}
		if offer.IsForKey() {
			return connectionBrief(offer, p)
		}
		return offer.Brief(p)
	}
	advise := func(p connect.Parameters) []request.Line {
		if offer, _ := offers.Find(p.Use); offer.Advise != nil {
			return offer.Advise(p)
		}
		return nil
	}
	effect := func(p connect.Parameters) (request.Effect, error) {
		offer, err := offers.Find(p.Use)
		if err != nil {
			return request.Effect{}, err
		}
		specs, err := KeysToConnect(purposes, offer, p)
		return request.Effect{Policies: offer.Changes(p), Keys: keysOf(specs)}, err
	}

	return request.Request[connect.Parameters]{Name: admin.ConnectProgram, Acts: acts, Brief: brief, Advise: advise, Effect: effect}
}

// connectActs returns those of the keys, the policy and the credential.
func connectActs(purposes feature.Purposes, offer connect.Offer, p connect.Parameters) (list []string, err error) {
	specs, err := KeysToConnect(purposes, offer, p)
	if err != nil {
		return nil, err
	}
	for _, spec := range specs {
		list = append(list, spec.Act())
	}

	for _, c := range offer.Changes(p) {
		list = append(list, c.Act())
	}

	switch offer.Gives {
	case connect.Token:
		list = append(list, offer.Machine(p).Act())
	case connect.Secret:
		list = append(list, offer.SecretAct(p))
	}
	return list, nil
}

// KeysToConnect returns the keys that a request to connect a program generates.
func KeysToConnect(purposes feature.Purposes, offer connect.Offer, p connect.Parameters) (specs []hsmstore.KeySpec, err error) {
	wanted, err := offer.NewKeys(p)
	if err != nil {
		return nil, err
	}

	for _, key := range wanted {
		spec, err := keySpec(purposes, key)
		if err != nil {
			return nil, err
		}
		specs = append(specs, spec)
	}

	return specs, nil
}
