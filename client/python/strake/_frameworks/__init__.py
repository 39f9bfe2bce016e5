"""The code that follows other libraries through the call stack and their private attributes, or patches them.

These libraries have no interface for what the manual promises, so any of their releases may break
this code. Do not add another case.

    Module         Library                          Tested with
    accelerate     Accelerate, and so Trainer       Accelerate 1.14, Transformers 5.12
    dcp            torch.distributed.checkpoint     PyTorch 2.6 and 2.14
    fsspec_cache   fsspec's caching wrappers        fsspec 2025.3 and 2026.9
    job            torch.distributed, Lightning     PyTorch 2.6 and 2.14
    loader         DataLoader, StatefulDataLoader   PyTorch 2.6 and 2.14
    progress       DataLoader                       PyTorch 2.6 and 2.14

The tests of Lightning and torchdata run only where those are installed, and CI has neither.

A pickle names the module of each class in it, so no class here may be pickled. That is why Division
and EpochCounter are in strake.torch. Only strake.torch may import the modules that import it in turn:
accelerate and progress. This file imports nothing, so that dcp and fsspec_cache work without PyTorch.
"""
