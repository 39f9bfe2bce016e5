// Package dcp exports a checkpoint that strake.torch has saved as the directory that PyTorch's
// FileSystemReader loads. It needs no Python, and runs none of the code that a pickle names.
// [DecodeContents] and [WriteFiles] serve exports in other formats.
//
// The directory has a file __N_0.distcp for each rank N with data, and .metadata, a pickle that
// says where each item is. A tensor is stored in the format of torch.save: a zip archive of a
// small pickle and the raw elements. Any other item is stored as it was saved.
//
// The stored metadata may hold objects of any class, so it is never encoded again. Instead,
// instructions are appended to its pickle that replace the locations of the items.
package dcp
