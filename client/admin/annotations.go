package admin

import (
	"context"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// Annotation is a named string that a program has stored with a volume. It survives a
// rollback, and is not cloned. A name has up to 128 bytes, a value up to 60 KiB of UTF-8,
// and a volume up to 256 annotations.
type Annotation struct {
	Volume string `json:"volume"` // [tenant/]volume
	Name   string `json:"name"`
	Value  string `json:"value"`
}

func (c *Client) annotations() pb.AnnotationsClient {
	return pb.NewAnnotationsClient(c.session.Conn.Leader())
}

// Annotation returns the value of an annotation, or "" if it is not set. Error: ErrNotFound
// for the volume.
func (c *Client) Annotation(ctx context.Context, volume, name string) (string, error) {
	op := "read annotation " + name + " of " + volume
	n, err := c.session.ParseVolume(op, volume)
	if err != nil {
		return "", err
	}
	r, err := c.annotations().GetAnnotation(ctx, &pb.GetAnnotationRequest{Tenant: n.Tenant, Volume: n.Volume, Name: name})
	return r.GetValue(), errs.Wrap(err, "%s", op)
}

// Annotations lists, across all volumes, the annotations whose name starts with prefix.
func (c *Client) Annotations(ctx context.Context, prefix string) (list []Annotation, _ error) {
	for from, more := "", true; more; more = from != "" {
		r, err := c.annotations().ListAnnotations(ctx, &pb.ListAnnotationsRequest{Prefix: prefix, From: from})
		if err != nil {
			return nil, errs.Wrap(err, "list annotations")
		}
		for _, a := range r.Items {
			list = append(list, Annotation{layout.VolumeName{Tenant: a.Tenant, Volume: a.Volume}.String(), a.Name, a.Value})
		}
		from = r.Next
	}
	return list, nil
}

// SetAnnotation changes an annotation from old to value, atomically. "" stands for one that
// is not set. Errors: ErrConflict if its value is not old, ErrNotFound, ErrTooLarge.
func (c *Client) SetAnnotation(ctx context.Context, volume, name, old, value string) error {
	op := "set annotation " + name + " of " + volume
	n, err := c.session.ParseVolume(op, volume)
	if err != nil {
		return err
	}
	_, err = c.annotations().SetAnnotation(ctx, &pb.SetAnnotationRequest{Command: c.session.NewCommand(), Tenant: n.Tenant, Volume: n.Volume, Name: name, Old: old, Value: value})
	return errs.Wrap(err, "%s", op)
}
