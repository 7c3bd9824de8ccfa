// Package oldca reads other CAs' records of the certificates that they issued: folders of PEM files, CSV, the index.txt of
// openssl, CRLs, and exports of cfssl, step-ca and EJBCA. It validates nothing: the caller must verify each certificate it
// imports.
package oldca
