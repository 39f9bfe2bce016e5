package dcp

import (
	"archive/zip"
	"bytes"
	"io"
	"strings"
)

// writeTensor writes an item as torch.save would, given its elements in row-major order.
func writeTensor(w io.Writer, it *item, elements io.Reader) error {
	archive := zip.NewWriter(w)
	for _, file := range []struct {
		name    string
		content io.Reader
	}{
		{"data.pkl", bytes.NewReader(describeTensor(it))},
		{"byteorder", strings.NewReader("little")},
		{"data/0", elements},
		{"version", strings.NewReader("3\n")},
	} {
		to, err := archive.CreateHeader(&zip.FileHeader{Name: "archive/" + file.name, Method: zip.Store})
		if err == nil {
			_, err = io.Copy(to, file.content)
		}
		if err != nil {
			return err
		}
	}
	return archive.Close()
}

// describeTensor returns the pickle that makes a tensor of the archive's storage 0. An untyped
// storage serves every data type.
func describeTensor(it *item) []byte {
	strides, stride := make([]int64, len(it.shape)), int64(1)
	for d := len(it.shape) - 1; d >= 0; d-- {
		strides[d], stride = stride, stride*max(it.shape[d], 1)
	}
	p := pickler{opProtocol, 2}.global("torch._utils", "_rebuild_tensor_v3").op(opMark)
	p = p.op(opMark).text("storage").global("torch.storage", "UntypedStorage").text("0").text("cpu").integer(it.bytes).op(opTuple, opPersistentID)
	p = p.integer(0).integers(it.shape).integers(strides).op(opFalse) // the offset, and at the end requires_grad
	p = p.global("collections", "OrderedDict").op(opTuple0, opReduce) // no hooks
	return p.global("torch", it.dtype).op(opTuple, opReduce, opStop)
}
