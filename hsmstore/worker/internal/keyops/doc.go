// Package keyops generates, wraps, unwraps and destroys keys on a token. It holds the templates that keep private keys from ever
// leaving an HSM in the clear (promise P5). It does not check who may do what; package ceremony does. The signing worker must not
// import it.
//
// Keys are copied by a reverse KEK (replicate.go): the target generates the key-encryption key with an unwrap template that
// forces SENSITIVE on everything it unwraps, so that not even the holder of the target's PIN can unwrap a CA key with weak
// attributes. The forward form, where the source generates the KEK, leaks the key; tests show both.
//
// A backup is the same with a KEK that stays on the recipient. SoftHSM keeps and enforces its unwrap template across processes,
// which a test checks.
//
// Devices differ in what a template may say (device.go). A key is first requested with every protection, and then with leaner templates,
// called forms, until the device accepts one. A refusal that could be a transient fault is tested with throwaway keys. What a form leaves
// out is recorded in the audit log with the key.
//
// Begin with template.go, and then read generate.go and replicate.go.
package keyops
