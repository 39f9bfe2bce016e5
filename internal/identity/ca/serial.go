package ca

import (
	"bytes"
	"crypto/rand"
	"crypto/x509"
	"encoding/binary"
	"math/big"
	"time"

	"strake/internal/identity"
)

// A serial number has 20 bytes:
//
//	| serialMark: 4 | first issue, in Unix nanoseconds: 8 | random: 8 |
const serialMark = "strk"

func newSerial(firstIssued time.Time) *big.Int {
	random := make([]byte, 8)
	rand.Read(random)
	return new(big.Int).SetBytes(append(binary.BigEndian.AppendUint64([]byte(serialMark), uint64(firstIssued.UnixNano())), random...))
}

// FirstIssued returns when a certificate's holder was given access. Renewals do not change it,
// except for renewals by an outside CA or an older release.
func FirstIssued(cert *x509.Certificate) time.Time {
	if !identity.BuiltIn(cert) {
		return cert.NotBefore
	}
	if rest, ok := bytes.CutPrefix(cert.SerialNumber.Bytes(), []byte(serialMark)); ok && len(rest) == 16 {
		return time.Unix(0, int64(binary.BigEndian.Uint64(rest)))
	}
	return cert.NotBefore.Add(backdate)
}
