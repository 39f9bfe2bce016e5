// Package train measures how busy a cell keeps emulated accelerators, and how fast it saves
// and loads checkpoints.
//
// The loop is that of MLPerf Storage. In each step an accelerator waits for its next batch,
// sleeps for the compute time, and waits at a barrier for the others. Its loader has a few
// workers, each of which reads one batch ahead, one file after another. Accelerator
// utilization (AU) is compute time divided by elapsed time, without each epoch's first step.
//
// The results are not MLPerf results. The compute time is chosen so that demand is half of
// the rate that the same loader reaches without computing, and large files are made smaller
// so that a small dataset has enough steps.
package train
