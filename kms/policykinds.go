package kms

import (
	"context"
	"fmt"

	"chancery/admin"
	"chancery/feature"
	"chancery/internal/phrase"
)

// policyKinds declares the policy of an encryption key, and the external key store of AWS.
func policyKinds() []feature.PolicyKind {
	read := func(_ string, document []byte) (Policy, error) { return ReadPolicy(document) }
	ofKey := feature.PolicyKind{
		Name:            PolicyKind,
		Called:          phrase.Form("the encryption policy for %s"),
		Shown:           "encryption",
		Folder:          "sealing",
		RetiresVersions: true,
		Read:            feature.Reads(read),
		Requesters:      feature.ListsOf(read),
		Mistakes:        feature.MistakesOf(read),
		OfKey:           true,
		Example:         `{}`,
		Form: []feature.Field{
			{Path: "sealers", Control: feature.Lines, Values: "machine:app/*", Templates: feature.RequesterNames},
			{Path: "openers", Control: feature.Lines, Values: "machine:app/officer:ada", Templates: feature.RequesterNames},
			{Path: "context", Control: feature.Pairs, Values: "customer=eu-*"},
			{Path: "per_hour", Control: feature.Number},
			{Path: "oldest_version", Control: feature.Number},
			{Path: "wait_days", Control: feature.Number, Values: "30"},
			{Path: "vendor_backup", Control: feature.Flag},
			{Path: "pkcs1", Control: feature.Flag},
			{Path: "aliases", Control: feature.Lines, Values: "prod/Orders"},
			{Path: "family.names", Control: feature.Lines, Values: "tenant-*"},
			{Path: "family.creators", Control: feature.Lines, Values: "machine:terraform/*"},
			{Path: "family.only", Control: feature.Pairs, Values: "machine:shop/*=tenant-shop-*"},
			{Path: "family.max_keys", Control: feature.Number, Values: "10000"},
		},
	}

	store := feature.PolicyKind{
		Name:     StoreKind,
		Called:   phrase.Form("the AWS external key store %s"),
		Folder:   "xks",
		Read:     feature.Reads(ReadStore),
		Mistakes: feature.MistakesOf(ReadStore),
		Example:  `{}`,
		Form: []feature.Field{
			{Path: "keys", Control: feature.Lines, Values: "orders", Templates: feature.EncryptionKeys},
			{Path: "machines", Control: feature.Lines, Values: "aws-1", Templates: feature.AccountNames},
			{Path: "principals", Control: feature.Lines, Values: "arn:aws:iam::111122223333:*"},
			{Path: "key_arns", Control: feature.Lines, Values: "arn:aws:kms:eu-west-1:111122223333:*"},
			{Path: "via_services", Control: feature.Lines, Values: "s3.eu-west-1.amazonaws.com"},
			{Path: "glob", Control: feature.Flag},
		},
	}

	return []feature.PolicyKind{ofKey, store}
}

func (s *Service) checkPolicies(ctx context.Context, r *feature.Review) error {
	for _, c := range r.Changes {
		if err := s.CheckChange(ctx, c); err != nil {
			return fmt.Errorf("%s %s: %w", c.Kind, c.Name, err)
		}
	}
	return nil
}

func (s *Service) warnOfPolicies(ctx context.Context, r *feature.Review, by admin.Principal) (feature.Warnings, error) {
	var all []phrase.Phrase
	for _, c := range r.Changes {
		warnings, err := s.Warnings(ctx, by, c)
		if err != nil {
			return feature.Warnings{}, err
		}
		all = append(all, warnings...)
	}
	return feature.Warnings{Data: all}, nil
}
