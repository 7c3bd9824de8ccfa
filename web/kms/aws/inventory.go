package aws

import "context"

// Inventories ask for the tags, the grants and the rotation schedule of each key. Keys have none of these here.

func (c *call) checkEmptyList(ctx context.Context, in listRequest) error {
	if _, err := in.limit(); err != nil {
		return err
	}
	if in.Marker != "" {
		return errMarker
	}
	_, err := c.key(ctx, in.Key)
	return err
}

type tagsAnswer struct {
	continuation
	Tags []struct{} `json:"Tags"`
}

func (c *call) listTags(ctx context.Context, in listRequest) (*tagsAnswer, error) {
	if err := c.checkEmptyList(ctx, in); err != nil {
		return nil, err
	}
	return &tagsAnswer{}, nil
}

type grantsAnswer struct {
	continuation
	Grants []struct{} `json:"Grants"`
}

func (c *call) listGrants(ctx context.Context, in listRequest) (*grantsAnswer, error) {
	if err := c.checkEmptyList(ctx, in); err != nil {
		return nil, err
	}
	return &grantsAnswer{}, nil
}

type rotationAnswer struct {
	Key       string `json:"KeyId"`
	Automatic bool   `json:"KeyRotationEnabled"`
}

func (c *call) rotationStatus(ctx context.Context, in keyRequest) (*rotationAnswer, error) {
	k, err := c.key(ctx, in.Key)
	if err != nil {
		return nil, err
	}
	return &rotationAnswer{Key: c.arn(in.Key, k.ID)}, nil
}
