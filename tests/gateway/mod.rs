//! Tests what gateways see of a node: which downlinks come, when, and from which address.

mod class_c;
mod codecs;
mod connections;
mod duty_cycle;
mod in_memory;
mod inbox;
mod lora_rs;
mod lorawan_1_1;
mod multicast;
mod receive_windows;
mod stock_config;
mod virtual_address;
