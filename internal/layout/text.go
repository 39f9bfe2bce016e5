package layout

import "fmt"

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
