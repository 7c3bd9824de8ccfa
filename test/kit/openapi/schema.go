package openapi

import (
	"encoding"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"reflect"
	"slices"
	"strings"
	"time"
)

// direction says whether a body is a request or a response. A response always has the members that are not omitted when empty.
type direction bool

const (
	request  direction = false
	response direction = true
)

// describeBody gives a body the schema of its Go type, unless the details have one. Then it adds only the members that they lack.
func (g generator) describeBody(body object, goType reflect.Type, d direction) {
	media := body.ensure("content").ensure("application/json")
	if g.hasComponent(goType) {
		media.fill("schema", parse("{$ref: '#/components/schemas/"+goType.Name()+"'}"))
	}
	if media.has("schema") {
		g.addMembers(media.get("schema"), goType, d, map[reflect.Type]bool{})
		return
	}
	media.fill("schema", schemaOf(goType, d, map[reflect.Type]bool{}))
}

// hasComponent reports whether the details have a schema with the name and all the members of a Go struct.
func (g generator) hasComponent(goType reflect.Type) bool {
	properties := g.document.get("components").get("schemas").get(goType.Name()).get("properties")
	if goType.Kind() != reflect.Struct || properties.Node == nil {
		return false
	}
	return !slices.ContainsFunc(membersOf(goType), func(m member) bool { return !properties.has(m.name) })
}

// addMembers walks a hand-written schema beside its Go type. A schema with x-subset lists only some members on purpose, because
// several operations share its Go type.
func (g generator) addMembers(schema object, goType reflect.Type, d direction, visited map[reflect.Type]bool) {
	if schema.has("$ref") {
		name := strings.TrimPrefix(schema.get("$ref").Value, "#/components/schemas/")
		schema = g.document.get("components").get("schemas").get(name)
	}

	switch goType.Kind() {
	case reflect.Pointer:
		g.addMembers(schema, goType.Elem(), d, visited)
	case reflect.Slice:
		if schema.has("items") {
			g.addMembers(schema.get("items"), goType.Elem(), d, visited)
		}
	case reflect.Struct:
		isComposed := schema.has("allOf") || schema.has("oneOf")
		if visited[goType] || !schema.has("properties") || isComposed || schema.has("x-subset") {
			return
		}
		visited[goType] = true

		properties := schema.get("properties")
		for _, m := range membersOf(goType) {
			if properties.has(m.name) {
				g.addMembers(properties.get(m.name), m.goType, d, visited)
			} else {
				properties.fill(m.name, schemaOf(m.goType, d, map[reflect.Type]bool{}))
			}
		}
	}
}

// schemaOf returns the JSON Schema of a Go type. enclosing has the structs that contain it, so that a recursive type ends.
func schemaOf(goType reflect.Type, d direction, enclosing map[reflect.Type]bool) object {
	switch {
	case goType.Kind() == reflect.Pointer:
		return schemaOf(goType.Elem(), d, enclosing)
	case goType == reflect.TypeFor[time.Time]():
		return parse("{type: string, format: date-time}")
	case goType == reflect.TypeFor[jsontext.Value](), goType.Implements(reflect.TypeFor[json.Marshaler]()), enclosing[goType]:
		return parse("{}")
	case goType.Implements(reflect.TypeFor[encoding.TextMarshaler]()):
		return parse("{type: string}")
	}

	switch goType.Kind() {
	case reflect.String:
		return parse("{type: string}")
	case reflect.Bool:
		return parse("{type: boolean}")
	case reflect.Float32, reflect.Float64:
		return parse("{type: number}")
	case reflect.Interface:
		return parse("{}")
	case reflect.Slice, reflect.Array:
		if goType.Elem().Kind() == reflect.Uint8 {
			return parse("{type: string, contentEncoding: base64}")
		}
		list := parse("{type: array}")
		list.fill("items", schemaOf(goType.Elem(), d, enclosing))
		return list
	case reflect.Map:
		table := parse("{type: object}")
		table.fill("additionalProperties", schemaOf(goType.Elem(), d, enclosing))
		return table
	case reflect.Struct:
		return schemaOfStruct(goType, d, enclosing)
	}
	return parse("{type: integer}")
}

func schemaOfStruct(goType reflect.Type, d direction, enclosing map[reflect.Type]bool) object {
	enclosing[goType] = true
	defer delete(enclosing, goType)

	schema := parse("type: object\nadditionalProperties: false")
	var required []string
	for _, m := range membersOf(goType) {
		schema.ensure("properties").fill(m.name, schemaOf(m.goType, d, enclosing))
		if d == response && !m.optional {
			required = append(required, m.name)
		}
	}

	if len(required) > 0 {
		schema.fill("required", parse("["+strings.Join(required, ", ")+"]"))
	}
	return schema
}

// member is a member of a JSON object.
type member struct {
	name     string
	goType   reflect.Type
	optional bool
}

// membersOf returns the members that encoding/json/v2 gives a struct, with those of the structs that it embeds.
func membersOf(goType reflect.Type) (members []member) {
	for field := range goType.Fields() {
		name, options, _ := strings.Cut(field.Tag.Get("json"), ",")
		isEmbedded := field.Anonymous && name == "" || options == "embed"

		switch {
		case isEmbedded && field.Type.Kind() == reflect.Struct:
			members = append(members, membersOf(field.Type)...)
		case field.IsExported() && name != "-" && name != "":
			members = append(members, member{name: name, goType: field.Type, optional: strings.Contains(options, "omit")})
		}
	}
	return members
}
