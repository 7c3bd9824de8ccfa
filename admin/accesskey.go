package admin

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base32"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"chancery/audit"
)

// An access key ID is this prefix and the service account's ID in base32. That fits the rules of AWS's external key stores: 20 to 30 of A-Z
// and 2-7.
const accessKeyPrefix = "CHANCERY"

var accessKeyEncoding = base32.StdEncoding.WithPadding(base32.NoPadding)

// AccessKey returns the credentials with which the holder of a token signs requests by AWS Signature Version 4. The secret
// depends on a pepper, which must not be in the database.
func AccessKey(token string, pepper []byte) (id, secret string, err error) {
	key, err := MACKey(token)
	if err != nil {
		return "", "", err
	}
	serviceAccount, err := hex.DecodeString(token[len(tokenPrefix):][:16])
	if err != nil {
		return "", "", errors.New("the token is damaged")
	}
	return accessKeyPrefix + accessKeyEncoding.EncodeToString(serviceAccount), accessSecret(key, pepper), nil
}

func accessSecret(macKey, pepper []byte) string {
	h := hmac.New(sha256.New, pepper)
	h.Write(macKey)
	return base64.StdEncoding.EncodeToString(h.Sum(nil))
}

// ByAccessKey returns the principal of an access key ID, if signed reports that its secret made the request. An unknown ID
// takes the same steps as a wrong signature. Errors: as for ByToken.
func (m *ServiceAccounts) ByAccessKey(ctx context.Context, id string, pepper []byte, signed func(secret string) bool) (Principal, error) {
	// Encoding the ID again catches every malformed one, so the decoder's error is not needed.
	serviceAccount, _ := accessKeyEncoding.DecodeString(strings.TrimPrefix(id, accessKeyPrefix))
	wellFormed := id == accessKeyPrefix+accessKeyEncoding.EncodeToString(serviceAccount)
	one, err := m.Storage.ServiceAccount(ctx, hex.EncodeToString(serviceAccount))
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return Principal{}, fmt.Errorf("reading a service account: %w", err)
	}
	isToken := err == nil && one.Kind == ServiceAccountToken

	// The signature is computed for an unknown ID too, so that timing does not reveal which IDs exist.
	valid := signed(accessSecret(macKey(one.Secret), pepper))
	known := wellFormed && isToken
	if !known || !valid {
		return Principal{}, ErrUnknownServiceAccount
	}
	return m.principal(ctx, one)
}
