package layout

import "fmt"

// SizeText formats a number of bytes for display: `1.5 GiB`.
func SizeText(n uint64) string {
	units := []string{"B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"}
	v, i := float64(n), 0
	for v >= 1024 && i < len(units)-1 {
		v /= 1024
		i++
	}
	if i == 0 {
		return fmt.Sprintf("%d B", n)
	}
	return fmt.Sprintf("%.1f %s", v, units[i])
}

// BitRateText formats bytes per second as a network speed: `100 Gbit/s`.
func BitRateText(bytes int64) string {
	megabits := float64(bytes) * 8 / 1e6
	if megabits < 1000 {
		return fmt.Sprintf("%.4g Mbit/s", megabits)
	}
	return fmt.Sprintf("%.4g Gbit/s", megabits/1000)
}

// CountText formats a number with the singular or plural words: `1 shard is`, `2 shards are`.
func CountText[N ~int | ~uint32 | ~uint64](n N, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}
