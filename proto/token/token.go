package token

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"time"

	"google.golang.org/protobuf/proto"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/layout"
	"strake/proto/frame"
	"strake/proto/pb"
)

// MetadataKey carries a token in a gRPC call to a chunk server.
const MetadataKey = "strake-token-bin"

// signedPrefix keeps a token's signature apart from all others that the same key makes.
const signedPrefix = "strake block token\x00"

// Sign returns a token that is signed with a certificate's key.
func Sign(c Claims, signer *tls.Certificate) ([]byte, error) {
	const op = "sign a block token"
	key, ok := signer.PrivateKey.(crypto.Signer)
	if !ok {
		return nil, errs.New(errs.Internal, op, "a key of type %T cannot sign", signer.PrivateKey)
	}
	t := &pb.BlockToken{Chain: signer.Certificate}
	var err error
	if t.Claims, err = proto.Marshal(c.toPB()); err != nil {
		return nil, errs.As(err, errs.Internal, op)
	}
	_, options := algorithm(key.Public())
	if t.Signature, err = crypto.SignMessage(key, rand.Reader, signed(t), options); err != nil {
		return nil, errs.As(err, errs.Internal, op)
	}
	if n := proto.Size(t); n > frame.MaxTokenBytes {
		return nil, errs.New(errs.TooLarge, op, "it has %d bytes, at most %d are allowed", n, frame.MaxTokenBytes).
			WithHint("give the metadata servers a shorter certificate chain")
	}
	return proto.Marshal(t)
}

func signed(t *pb.BlockToken) []byte { return append([]byte(signedPrefix), t.Claims...) }

// algorithm selects the signature algorithm for a key. A token does not get to name one.
func algorithm(key crypto.PublicKey) (x509.SignatureAlgorithm, crypto.SignerOpts) {
	switch key.(type) {
	case *ecdsa.PublicKey:
		return x509.ECDSAWithSHA256, crypto.SHA256
	case ed25519.PublicKey:
		return x509.PureEd25519, crypto.Hash(0)
	case *rsa.PublicKey:
		return x509.SHA256WithRSAPSS, &rsa.PSSOptions{SaltLength: rsa.PSSSaltLengthEqualsHash, Hash: crypto.SHA256}
	}
	return x509.UnknownSignatureAlgorithm, crypto.SHA256
}

// Verify returns the claims of a token that a metadata server has signed. The signer's
// certificate must have been valid when the token was issued, so a token outlives it by at
// most Lifetime. The caller checks the claims, including the expiry. Errors:
// Unauthenticated, Version.
func Verify(b []byte, trusted *identity.Credentials) (Claims, error) {
	t, c, err := decode(b)
	if err != nil {
		return Claims{}, err
	}
	chain := make([]*x509.Certificate, len(t.Chain))
	for i, der := range t.Chain {
		if chain[i], err = x509.ParseCertificate(der); err != nil {
			return Claims{}, errMalformed()
		}
	}
	signer, err := trusted.VerifyAt(chain, x509.ExtKeyUsageServerAuth, c.Expires.Add(-Lifetime))
	if err != nil {
		return Claims{}, errs.Wrap(err, "verify the block token's signer")
	}
	if signer.Role != identity.Meta {
		return Claims{}, errs.New(errs.Unauthenticated, "verify the block token", "its signer %s is not a metadata server", signer)
	}
	algo, _ := algorithm(chain[0].PublicKey)
	if chain[0].CheckSignature(algo, signed(t), t.Signature) != nil {
		return Claims{}, errs.New(errs.Unauthenticated, "verify the block token", "its signature is wrong")
	}
	return c, nil
}

// Parse returns a token's claims without verifying them. It is for the holder.
func Parse(b []byte) (Claims, error) {
	_, c, err := decode(b)
	return c, err
}

func decode(b []byte) (*pb.BlockToken, Claims, error) {
	t, c := &pb.BlockToken{}, &pb.TokenClaims{}
	if len(b) > frame.MaxTokenBytes || proto.Unmarshal(b, t) != nil || proto.Unmarshal(t.Claims, c) != nil || len(t.Chain) == 0 {
		return nil, Claims{}, errMalformed()
	}
	if len(c.ProtoReflect().GetUnknown()) > 0 { // an unknown claim may be a restriction
		return nil, Claims{}, errs.New(errs.Version, "decode the block token", "it has a claim that this program does not know").WithHint("upgrade this program")
	}
	return t, fromPB(c), nil
}

func errMalformed() error {
	return errs.New(errs.Unauthenticated, "decode the block token", "it is malformed")
}

func (c *Claims) toPB() *pb.TokenClaims {
	return &pb.TokenClaims{Cell: uint64(c.Cell), Holder: c.Holder, Volume: uint64(c.Volume), WriteEpoch: uint64(c.WriteEpoch),
		Snapshot: uint64(c.Limit.Snapshot), LastSeq: uint64(c.Limit.Seq), LastSegment: uint64(c.Limit.Segment),
		Tenant: uint32(c.Tenant), Classes: convert[byte](c.Classes), ExpiresUnix: c.Expires.Unix()}
}

func fromPB(c *pb.TokenClaims) Claims {
	return Claims{Cell: layout.CellID(c.Cell), Holder: c.Holder, Volume: layout.VolumeID(c.Volume), WriteEpoch: layout.Epoch(c.WriteEpoch),
		Limit:  Limit{Snapshot: layout.SnapshotID(c.Snapshot), Seq: layout.Seq(c.LastSeq), Segment: layout.SegmentID(c.LastSegment)},
		Tenant: layout.TenantID(c.Tenant), Classes: convert[layout.Class](c.Classes), Expires: time.Unix(c.ExpiresUnix, 0)}
}

func convert[To, From ~uint8](list []From) (out []To) {
	for _, v := range list {
		out = append(out, To(v))
	}
	return out
}
