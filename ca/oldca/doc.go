// Package oldca reads other CAs' records of the certificates that they issued: folders of PEM files, CSV, the index.txt of
// openssl, CRLs, and exports of cfssl, step-ca and EJBCA. It verifies no signature: package adopt checks each certificate that is
// imported.
//
// The one mistake that it must not make is to read a revoked certificate as good. So it refuses a record whose columns contradict
// each other, and a table with an unknown column that may be about revocation, or with ambiguous dates.
//
// Begin with [Read]. rows.go turns a row of a table into a [Certificate], with the names of columns from columns.go and the dates
// from times.go. files.go, index.go, json.go and dump.go each read one kind of file.
package oldca
