package train

import (
	"archive/tar"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"strings"

	"strake/internal/errs"
)

// minSteps is the minimum number of steps in an epoch. Files are made smaller if necessary to reach it.
const minSteps = 32

// model is the I/O shape of a training job.
type model struct {
	name      string
	fileBytes int64   // mean file size
	spread    float64 // standard deviation of each of a sample's two dimensions, relative to the mean
	batch     int     // files in a step
	workers   int     // workers in each accelerator's loader
}

// findModel returns a model with the parameters of MLPerf Storage v3.0.
func findModel(name string) (model, error) {
	name = strings.ToLower(strings.TrimSpace(name))
	switch name {
	case "unet3d":
		return model{name: name, fileBytes: 146_600_628, spread: 0.233, batch: 7, workers: 4}, nil
	case "retinanet":
		return model{name: name, fileBytes: 322_957, batch: 24, workers: 8}, nil
	}
	return model{}, errs.New(errs.InvalidArgument, "bench train", "unknown model %q", name).WithHint("use --model unet3d or --model retinanet")
}

// fit scales the model to a dataset of about size bytes, and returns the size of each file.
func (m *model) fit(size int64, accelerators int) []int64 {
	perStep := int64(m.batch * accelerators)
	m.fileBytes = min(m.fileBytes, size/(minSteps*perStep))
	random := rand.New(rand.NewPCG(1, 1))
	dimension := func() float64 { return math.Max(0.1, 1+m.spread*random.NormFloat64()) }
	sizes := make([]int64, size/m.fileBytes/perStep*perStep)
	for i := range sizes {
		sizes[i] = max(1, int64(float64(m.fileBytes)*dimension()*dimension()))
	}
	return sizes
}

// writeTar writes files of random bytes.
func writeTar(w io.Writer, sizes []int64) error {
	archive, random := tar.NewWriter(w), rand.NewChaCha8([32]byte{})
	for i, size := range sizes {
		if err := archive.WriteHeader(&tar.Header{Name: fmt.Sprintf("train/%09d", i), Mode: 0o644, Size: size}); err != nil {
			return err
		}
		if _, err := io.CopyN(archive, random, size); err != nil {
			return err
		}
	}
	return archive.Close()
}
