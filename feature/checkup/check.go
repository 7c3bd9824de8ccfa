// Package checkup is the vocabulary of health checks.
package checkup

import "chancery/hsmstore/gather"

// Quota is the limit in the policy of a key, with what has been used of it.
type Quota struct {
	Key string
	gather.Quota
	gather.Used
}
