// Package certprofile decides what a certificate may contain. It has no access to keys or to the database.
//
// A [Spec] is the JSON document that officers approve. [New] checks it and returns a [Profile]. Package ca then uses the profile in
// this order:
//
//  1. [ParseCSR] reads the untrusted request: strict DER, a strong key of an allowed type, a valid signature, and only known
//     extensions. Nothing is taken from it but the key, the names, and what the profile says to take or copy.
//  2. [Profile.CheckNamesOf] applies the rules for names, and [Profile.SubjectOf] builds the subject. Some clients read a common
//     name as a host, so that must not be a way around the rules.
//  3. The profile supplies the usages, extensions and name constraints.
//  4. [LintCertificate] runs zlint over the result, before anything is signed.
//
// Begin with profile.go and csr.go. namerule.go has the rules for names, subject.go the rules for subjects, and key.go the checks for weak
// keys. carequest.go reads the request of a subordinate CA, and template.go applies a profile's template.
package certprofile
