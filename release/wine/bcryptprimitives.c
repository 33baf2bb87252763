// Wine 8.0 lacks this library, from which Rust gets random numbers. It is only for release/smoke, and in no package.
//
//   python3 -m ziglang cc -target x86_64-windows-gnu -shared release/wine/bcryptprimitives.c -ladvapi32 \
//       -o "$WINEPREFIX/drive_c/windows/system32/bcryptprimitives.dll"

// RtlGenRandom.
unsigned char SystemFunction036(void *buffer, unsigned long length);

__declspec(dllexport) int ProcessPrng(void *buffer, unsigned long long length) { return SystemFunction036(buffer, length); }
