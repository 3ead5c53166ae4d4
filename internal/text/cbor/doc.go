// Package cbor encodes everything that members sign, hash or replicate. The encoding is
// deterministic dag-cbor without floats.
//
// Each value has exactly one encoding. If two members have the same value, they also have
// the same bytes, and nobody can encode a signed record in another way. Map keys are
// unique strings, sorted by length and then bytewise. Integers and lengths use their
// shortest form. There are no tags.
//
// Newer versions can add fields to records. An older peer keeps the fields that it does
// not know (Extra), and writes them back when it changes the record.
//
// Specification: https://ipld.io/specs/codecs/dag-cbor/spec/
package cbor
