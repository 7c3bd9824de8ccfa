package opsapi

import (
	"chancery/api"
	"chancery/api/rbac"
	"chancery/audit/activity"
	"chancery/ops/algorithms"
	"chancery/ops/keys"
)

// The reports on keys and algorithms.
var (
	// ListKeyVersions shows a key with all its versions and its rotation schedule.
	ListKeyVersions = api.Get[keys.Key]("/api/v1/keys/{name}/versions", rbac.ReadKeys)
	// ShowKeyActivity shows who used any version of a key, for what and how often.
	ShowKeyActivity = api.Get[activity.Report]("/api/v1/keys/{name}/activity", rbac.ReadKeys)
	// ShowKeyImpact shows what and who would stop working without a key or a version.
	ShowKeyImpact = api.Get[keys.Impact]("/api/v1/keys/{name}/impact", rbac.ReadKeys)
	// ShowAlgorithms reports which algorithms the valid certificates, the CAs and the keys use.
	ShowAlgorithms = api.Get[*algorithms.Report]("/api/v1/algorithms", rbac.ReadCertificates, api.Slow)
	// ShowCBOM returns the algorithms in use as a cryptographic bill of materials.
	ShowCBOM = api.Get[api.Raw]("/api/v1/algorithms/cbom", rbac.ReadCertificates, api.Slow)
)
