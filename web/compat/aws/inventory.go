package aws

import (
	"context"
	"maps"
	"slices"

	"chancery/kms"
)

// Inventories and Terraform ask for the tags, the grants, the policy and the rotation of each key. Tenant keys have tags and a period
// of rotation. No key has grants, or a policy in the language of AWS.

// keyOfShortList finds the key of a list that always fits on one page.
func (c *call) keyOfShortList(ctx context.Context, in listRequest) (*kms.Key, error) {
	if _, err := in.limit(); err != nil {
		return nil, err
	}
	if in.Marker != "" {
		return nil, errMarker
	}
	return c.key(ctx, in.Key)
}

type tagsAnswer struct {
	continuation
	Tags []tag `json:"Tags"`
}

func (c *call) listTags(ctx context.Context, in listRequest) (*tagsAnswer, error) {
	k, err := c.keyOfShortList(ctx, in)
	if err != nil {
		return nil, err
	}

	out := &tagsAnswer{}
	if k.Tenant == nil {
		return out, nil
	}

	for _, name := range slices.Sorted(maps.Keys(k.Tenant.Tags)) {
		out.Tags = append(out.Tags, tag{Name: name, Value: k.Tenant.Tags[name]})
	}

	return out, nil
}

type policyAnswer struct {
	Name   string `json:"PolicyName"`
	Policy string `json:"Policy"`
}

func (c *call) keyPolicy(ctx context.Context, in keyRequest) (*policyAnswer, error) {
	if _, err := c.key(ctx, in.Key); err != nil {
		return nil, err
	}
	return &policyAnswer{Name: "default", Policy: `{"Version":"2012-10-17","Id":"chancery-roles-apply","Statement":[]}`}, nil
}

type grantsAnswer struct {
	continuation
	Grants []struct{} `json:"Grants"`
}

func (c *call) listGrants(ctx context.Context, in listRequest) (*grantsAnswer, error) {
	if _, err := c.keyOfShortList(ctx, in); err != nil {
		return nil, err
	}
	return &grantsAnswer{}, nil
}

type rotationAnswer struct {
	Key       string `json:"KeyId"`
	Automatic bool   `json:"KeyRotationEnabled"`
	Days      int64  `json:"RotationPeriodInDays,omitzero"`
}

func (c *call) rotationStatus(ctx context.Context, in keyRequest) (*rotationAnswer, error) {
	k, err := c.key(ctx, in.Key)
	if err != nil {
		return nil, err
	}
	out := &rotationAnswer{Key: c.arn(in.Key, k.ID)}
	if k.Tenant != nil {
		out.Days = k.Tenant.RotateAfter / day
		out.Automatic = out.Days > 0
	}
	return out, nil
}
