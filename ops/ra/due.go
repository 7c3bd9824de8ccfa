package ra

import (
	"context"
	"time"

	"chancery/ca/credential"
)

// RenewalDue tells the holder of a certificate (DER) when to call [Service.Renew]. A certificate that could not renew itself now, as
// after a revocation, gets a [*credential.Denial].
func (s *Service) RenewalDue(ctx context.Context, certificate []byte) (time.Time, error) {
	proof, err := s.Credentials.Check(ctx, credential.RenewByAPI, certificate)
	if err != nil {
		return time.Time{}, err
	}
	return s.Schedule.Due(ctx, proof.Record)
}
