import 'package:skein_client/skein_client.dart';

SkeinChannel followFleet(
  SkeinClient client, {
  required Future<List<Object?>> Function() fetchPositions,
  required void Function() clear,
  required void Function(Object? position) draw,
}) {
  Future<void> load() async {
    final positions = await fetchPositions();
    clear(); // A courier may have left.
    positions.forEach(draw);
  }

  return client.join('fleet', onLoad: load)
    ..messages.listen((message) => draw(message.payload));
}
