// Package safetensors exports the tensors of a PyTorch checkpoint as a model in Hugging Face's layout: files in
// the safetensors format, and an index that names the file of each tensor. Package dcp decodes the checkpoint.
//
// A file has these parts. The header is JSON that gives each tensor's type, shape and range within the data.
//
//	0                   8                             8+n
//	| n, little-endian  | header, padded with spaces  | data: the tensors, row-major, without gaps
//
// The checkpoint's metadata determines the place of every byte before any data is read. A [Model] can therefore
// compute any range of a file on demand, and never holds a whole tensor. That is cheap because of one property:
// the elements that a piece contributes to a range of its tensor are consecutive in the piece, along whichever
// dimensions the tensor was divided. Each piece thus takes one read for each range, and no byte is read twice.
//
// Invariants:
//
//   - I1: the files depend only on the tensors and the options, and not on how the ranks divided the tensors.
//   - I2: each tensor starts at a multiple of its element's size, so that a loader can map it.
//   - I3: whatever is wrong with the metadata or the options is found before anything is written.
package safetensors
